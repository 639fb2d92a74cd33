package filesource

import (
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/io/compression"
)

// This file recognizes the names that log rotation produces. Names only select which files to compare; they never
// establish that two files are the same.

const nameSeparators = ".-_"

// trimCompressionSuffix returns path without its compression suffix.
func trimCompressionSuffix(path string) string {
	if compression.OfName(path) == compression.None {
		return path
	}
	return strings.TrimSuffix(path, filepath.Ext(path))
}

// pathStem returns path up to the first separator in its base name: "logs/app" for logs/app.log.1 and logs/app-7.log.
func pathStem(path string) string {
	dir, name := filepath.Split(path)
	if name == "" {
		return path
	}
	if i := strings.IndexAny(name[1:], nameSeparators); i >= 0 {
		name = name[:i+1]
	}
	return dir + name
}

// rotationBasePaths returns the paths from which path derives by appending a number or date, longest first: app.log for
// app.log.2.gz and for app.log-20240131.
func rotationBasePaths(path string) (from []string) {
	dir, name := filepath.Split(trimCompressionSuffix(path))
	digits := false
	for i := len(name) - 1; i > 0; i-- {
		switch c := name[i]; {
		case c >= '0' && c <= '9':
			digits = true
		case strings.IndexByte(nameSeparators, c) < 0:
			return from
		case digits:
			from = append(from, dir+name[:i])
		}
	}
	return from
}

// possibleOriginalPaths returns the paths of which a file at path may be a copy.
func possibleOriginalPaths(path string) (from []string) {
	uncompressed := trimCompressionSuffix(path)
	if uncompressed != path {
		from = append(from, uncompressed)
	}
	dir, name := filepath.Split(uncompressed)
	ext := filepath.Ext(name)
	for i := 1; i < len(name); i++ {
		if strings.IndexByte(nameSeparators, name[i]) < 0 {
			continue
		}
		from = append(from, dir+name[:i])
		if i < len(name)-len(ext) {
			from = append(from, dir+name[:i]+ext)
		}
	}
	if rotated := rotationBasePaths(path); uncompressed != path && len(rotated) > 0 { // the file may have been compressed and renumbered at the same time
		from = append(from, rotated[0]+".1", rotated[0]+".0")
	}
	return from
}
