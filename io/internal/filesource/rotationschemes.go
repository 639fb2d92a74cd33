package filesource

import (
	"path/filepath"
	"regexp"
	"strings"
)

// A rotationScheme is a way in which rotation names the archives of one log.
type rotationScheme struct {
	activeLogPath string // the path of the active file
	// suffixPattern is the part of the archive's name that follows the prefix it shares with the log's name, with each number
	// replaced by "#". For the log app.log, it is ".#" for app.log.7.gz and "-#-#-#.log" for app-2024-01-31.log.
	suffixPattern string
	// unambiguous is true if the name alone identifies an archive, unlike app-2.log, which may be another log.
	unambiguous bool
}

var leadingDate = regexp.MustCompile(`^.(19|20)\d\d-?[01]\d-?[0-3]\d(\D|$)`)

// rotationSchemesOf returns the schemes that could have produced path.
func rotationSchemesOf(path string) (schemes []rotationScheme) {
	uncompressed := trimCompressionSuffix(path)
	for _, log := range rotationBasePaths(path) {
		schemes = append(schemes, rotationScheme{log, maskNumbers(uncompressed[len(log):]), true})
	}
	dir, name := filepath.Split(uncompressed)
	ext := filepath.Ext(name)
	base := name[:len(name)-len(ext)]
	for i := len(base) - 1; ext != "" && i > 0 && strings.IndexByte("0123456789T"+nameSeparators, base[i]) >= 0; i-- {
		if strings.IndexByte(nameSeparators, base[i]) >= 0 && i < len(base)-1 {
			schemes = append(schemes, rotationScheme{dir + base[:i] + ext, maskNumbers(name[i:]), ext == ".log" && leadingDate.MatchString(base[i:])})
		}
	}
	return schemes
}

func maskNumbers(s string) string {
	var shape []byte
	for _, c := range []byte(s) {
		if c < '0' || c > '9' {
			shape = append(shape, c)
		} else if len(shape) == 0 || shape[len(shape)-1] != '#' {
			shape = append(shape, '#')
		}
	}
	return string(shape)
}

// recordRotationScheme records the scheme by which the file of e was rotated, if it was.
func (l *directoryScan) recordRotationScheme(e *trackedFile) {
	if e.Origin == "" {
		return
	}
	for _, s := range rotationSchemesOf(string(e.Path)) {
		if s.activeLogPath == e.originalPath() {
			l.rotationSchemes[s] = true
		}
	}
}

// matchesKnownRotationScheme reports whether path fits a naming scheme that has been observed in the rotation of a
// followed log.
func (l *directoryScan) matchesKnownRotationScheme(path string) bool {
	for _, s := range rotationSchemesOf(path) {
		if l.rotationSchemes[s] {
			return true
		}
	}
	return false
}

// activeLogOf returns the path of the followed log whose archives are named like path, or "".
func (l *directoryScan) activeLogOf(path string) string {
	for _, s := range rotationSchemesOf(path) {
		if l.rotationSchemes[s] || s.unambiguous && l.activeLogPaths[s.activeLogPath] {
			return s.activeLogPath
		}
	}
	return ""
}
