package promises

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	_ "modernc.org/sqlite"
)

// written is the modification time of all files. A saved read position is valid only while the file's modification time
// is unchanged.
var written = time.Date(2024, 3, 1, 0, 0, 0, 0, time.UTC)

// pack archives dir without file ownership. It uses zstd, which deduplicates the files that checkpoints share.
func pack(dir, archive string) error {
	var plain bytes.Buffer
	w := tar.NewWriter(&plain)
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: 0o755, ModTime: written})
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(content)), ModTime: written}); err != nil {
			return err
		}
		_, err = w.Write(content)
		return err
	})
	if err := errors.Join(err, w.Close(), os.MkdirAll(filepath.Dir(archive), 0o777)); err != nil {
		return err
	}
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	return os.WriteFile(archive, z.EncodeAll(plain.Bytes(), nil), 0o666)
}

func unpack(archive, dir string) error {
	packed, err := os.ReadFile(archive)
	if err != nil {
		return err
	}
	z, err := zstd.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	defer z.Close()
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if h.Typeflag == tar.TypeDir {
			if err := os.MkdirAll(filepath.Join(dir, h.Name), 0o777); err != nil {
				return err
			}
			continue
		}
		content, err := io.ReadAll(r)
		if err := errors.Join(err, writeFile(filepath.Join(dir, h.Name), content)); err != nil {
			return err
		}
	}
}

func writeFile(path string, content []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o777), os.WriteFile(path, content, 0o666), os.Chtimes(path, written, written))
}

func (p place) readJSON(name string, v any) {
	p.Helper()
	b, err := os.ReadFile(p.path(name))
	p.must(err)
	p.must(json.Unmarshal(b, v))
}

func (p place) writeJSON(name string, v any) {
	p.Helper()
	b, err := json.Marshal(v)
	p.must(err)
	p.must(writeFile(p.path(name), b))
}

// output counts the committed lines in the output files, the database and the topic.
func (p place) output() map[string]int {
	lines := map[string]int{}
	files, _ := filepath.Glob(p.path("out/[^.]*"))
	for _, file := range files {
		p.countFile(file, lines)
	}
	if _, err := os.Stat(p.path("out.db")); err == nil {
		p.countRows(lines)
	}
	if p.broker != nil {
		for _, r := range p.broker.content().Committed {
			lines["topic: "+r.Key+" "+r.Value]++
		}
	}
	maps.DeleteFunc(lines, func(_ string, n int) bool { return n == 0 })
	return lines
}

// countFile adds the lines of a file to the counts. A deletion cancels the insertion of the same table row, because the
// intermediate rows depend on timing.
func (p place) countFile(path string, lines map[string]int) {
	content, err := os.ReadFile(path)
	p.must(err)
	if strings.HasSuffix(path, ".gz") {
		z, err := gzip.NewReader(bytes.NewReader(content))
		p.must(err)
		content, err = io.ReadAll(z)
		p.must(err)
	}
	for line := range strings.Lines(string(content)) {
		line = strings.TrimRight(line, "\r\n")
		switch change, row, _ := strings.Cut(line, "\t"); {
		case change == "insert":
			lines[row]++
		case change == "delete":
			lines[row]--
		case !strings.HasPrefix(line, "ID,"): // each CSV file has a header
			lines[line]++
		}
	}
}

func (p place) countRows(lines map[string]int) {
	db, err := sql.Open("sqlite", p.path("out.db"))
	p.must(err)
	defer db.Close()
	rows, err := db.Query("SELECT line FROM lines")
	p.must(err)
	defer rows.Close()
	for rows.Next() {
		var line string
		p.must(rows.Scan(&line))
		lines["database: "+line]++
	}
	p.must(rows.Err())
}
