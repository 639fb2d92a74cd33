package filesource

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model/source"
)

// describeInput returns the description of a source's input and format. It uses the absolute path, because the working
// directory may differ between processes.
func describeInput(pattern string, format compression.Format, of string) string {
	if pattern == "" {
		return ""
	}
	text := pattern
	if u, ok := buckets.Parse(pattern); ok {
		text = u.String() + u.EndpointOptions()
	} else if path, err := filepath.Abs(pattern); err == nil {
		text = path
	}
	if format != compression.Auto {
		text += ", " + format.String()
	}
	if of != "" {
		text += ", " + of
	}
	return text
}

// relocateSplit returns split unchanged if pattern matches its file. Otherwise it redirects the split to the file at the
// same relative path under the pattern's directory. Opening the split verifies that it is the same file.
func relocateSplit(in store, pattern string, split source.Split) (source.Split, error) {
	p, err := decodePosition(split.Position)
	if err != nil {
		return source.Split{}, err
	}
	was := string(p.Path)
	if matchesPattern(pattern, was) {
		return split, nil
	}
	path, ok := findMovedFile(in, pattern, was)
	if !ok {
		return source.Split{}, fmt.Errorf("%s has not been fully read, and %q matches neither it nor a moved copy; restore the file, or use the pattern that the checkpoint was taken with", was, pattern)
	}
	p.Path = stored.Path(path)
	if rest, ok := strings.CutPrefix(split.ID, was); ok {
		split.ID = path + rest
	}
	split.Position = p.encode()
	return split, nil
}

// findMovedFile finds the new location of a file, given its old path as the last argument. It chooses the file that
// matches the pattern and shares the longest path suffix with the old path. If the pattern has no wildcards, it chooses
// the one file that the pattern names, even if the name differs.
func findMovedFile(in store, pattern, was string) (string, bool) {
	root, segments := segmentsOf(pattern)
	folder := root
	for i, s := range segments {
		if s == "**" || hasGlobMetacharacters(s) {
			break
		}
		folder = joinPath(folder, unescape(s))
		if i == len(segments)-1 {
			return folder, exists(in, folder)
		}
	}
	_, names := segmentsOf(was)
	for i := range names {
		path := joinPath(folder, strings.Join(names[i:], separatorOf(pattern)))
		if matchesPattern(pattern, path) && exists(in, path) {
			return path, true
		}
	}
	return "", false
}

func exists(in store, path string) bool {
	if in.isRemote() {
		_, err := in.stat(path)
		return err == nil
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
