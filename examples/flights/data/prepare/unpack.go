package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"
)

// extractTable finds the named table in raw. Raw is the table itself, a zip file with the table, or
// a compressed tar file with either of them.
func extractTable(raw []byte, name string) ([]byte, error) {
	if bytes.HasPrefix(raw, []byte("\x1f\x8b")) {
		var err error
		if raw, err = fromTar(raw, "/nycflights13/data/"+name); err != nil {
			return nil, err
		}
	}
	if bytes.HasPrefix(raw, []byte("PK\x03\x04")) {
		return fromZip(raw, name)
	}
	return raw, nil
}

// fromTar returns the first file in the compressed tar file whose name ends in suffix, or in
// suffix and ".zip".
func fromTar(raw []byte, suffix string) ([]byte, error) {
	zr, err := gzip.NewReader(bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	for tr := tar.NewReader(zr); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("archive contains no file named *%s", suffix)
		}
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(strings.TrimSuffix(h.Name, ".zip"), suffix) {
			return io.ReadAll(tr)
		}
	}
}

// fromZip returns the named file in a zip file.
func fromZip(raw []byte, name string) ([]byte, error) {
	zr, err := zip.NewReader(bytes.NewReader(raw), int64(len(raw)))
	if err != nil {
		return nil, err
	}
	f, err := zr.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}
