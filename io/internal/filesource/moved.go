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
func describeInput(pattern string, format compression.Format, details string) string {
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
	if details != "" {
		text += ", " + details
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
	oldPath := string(p.Path)
	if matchesPattern(pattern, oldPath) {
		return split, nil
	}
	path, ok := findMovedFile(in, pattern, oldPath)
	if !ok {
		return source.Split{}, fmt.Errorf("%s has not been fully read, and %q matches neither it nor a moved copy; restore the file, or use the pattern that the checkpoint was taken with", oldPath, pattern)
	}
	p.Path = stored.Path(path)
	if rest, ok := strings.CutPrefix(split.ID, oldPath); ok {
		split.ID = path + rest
	}
	split.Position = p.encode()
	return split, nil
}

// findMovedFile finds the new location of a file, given its old path as the last argument. It chooses the file that
// matches the pattern and shares the longest path suffix with the old path. If the pattern has no wildcards, it chooses
// the one file that the pattern names, even if the name differs.
func findMovedFile(in store, pattern, oldPath string) (string, bool) {
	root, segments := segmentsOf(pattern)
	dir := root
	for i, s := range segments {
		if s == "**" || hasGlobMetacharacters(s) {
			break
		}
		dir = joinPath(dir, unescape(s))
		if i == len(segments)-1 {
			return dir, exists(in, dir)
		}
	}
	_, names := segmentsOf(oldPath)
	for i := range names {
		path := joinPath(dir, strings.Join(names[i:], separatorOf(pattern)))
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
