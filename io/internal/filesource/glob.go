package filesource

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/millrace/millrace/objectstore"
)

const separator = string(os.PathSeparator)

// backslashEscapes is false on Windows, where a backslash in a pattern is a separator.
const backslashEscapes = separator != `\`

// separatorOf returns the separator used in path. Bucket URLs use "/" on all systems.
func separatorOf(path string) string {
	if objectstore.IsURL(path) {
		return "/"
	}
	return separator
}

// expandPattern implements store.list for the local disk. It returns the regular files that match pattern, sorted by
// path, and differs from filepath.Glob as follows.
// "**" matches zero or more directories. As in a shell, a wildcard does not match a leading dot, which hides files
// that are being written. An unreadable directory is an error. Directories that match a wildcard are omitted, as are
// symbolic links to files that also match directly.
func expandPattern(pattern string, mayChange bool) ([]Info, error) {
	return (&globber{toleratesRemovals: mayChange}).expand(pattern)
}

func (g *globber) expand(pattern string) ([]Info, error) {
	if pattern == "" {
		return nil, errors.New("the input file pattern is empty")
	}
	if _, err := filepath.Match(pattern, ""); err != nil {
		bracket := `\[`
		if !backslashEscapes {
			bracket = "[[]"
		}
		return nil, fmt.Errorf("the pattern %q is malformed: %w; escape a literal [ as %s", pattern, err, bracket)
	}
	g.symlinkMatches, g.symlinkTargets, g.literalPrefixLen = map[string]bool{}, map[string]string{}, math.MaxInt
	if _, rest, prefix := splitPattern(pattern); hasGlobMetacharacters(rest) {
		g.literalPrefixLen = len(prefix)
	}
	root, segments := segmentsOf(pattern)
	if err := g.walk(root, segments, false); err != nil {
		return nil, err
	}
	slices.SortFunc(g.matches, func(a, b Info) int { return strings.Compare(a.Path, b.Path) })
	g.matches = slices.CompactFunc(g.matches, func(a, b Info) bool { return a.Path == b.Path })
	if len(g.symlinkMatches) == 0 || g.toleratesRemovals {
		return g.matches, nil
	}
	return g.matchesWithoutDuplicateLinks(), nil
}

// matchesWithoutDuplicateLinks returns the matches, omitting symbolic links to files that also match directly.
func (g *globber) matchesWithoutDuplicateLinks() []Info {
	resolvedDirs := map[string]string{} // resolved directory paths
	resolveParent := func(path string) string {
		dir := filepath.Dir(path)
		if resolvedDirs[dir] == "" {
			resolvedDirs[dir] = resolvePath(dir)
		}
		return filepath.Join(resolvedDirs[dir], filepath.Base(path))
	}
	direct := map[string]bool{}
	for _, file := range g.matches {
		if !g.symlinkMatches[file.Path] {
			direct[resolveParent(file.Path)] = true
		}
	}
	left, first := make([]Info, 0, len(g.matches)), ""
	for _, file := range g.matches {
		if path := file.Path; g.symlinkMatches[path] {
			if at := resolveParent(path); direct[at] || direct[resolvePath(at)] {
				first = cmp.Or(first, path)
				continue
			}
		}
		left = append(left, file)
	}
	if n := len(g.matches) - len(left); n > 0 {
		slog.Warn("skipping symbolic links whose targets also match the pattern", "links", n, "first", first)
	}
	return left
}

// resolvePath returns the absolute path with symbolic links resolved, or path on error.
func resolvePath(path string) string {
	at, err := filepath.Abs(path)
	if err == nil {
		at, err = filepath.EvalSymlinks(at)
	}
	if err != nil {
		return path
	}
	return at
}

// segmentsOf splits a pattern or path into its root and its elements. On Windows, it accepts both separators.
func segmentsOf(pattern string) (root string, segments []string) {
	if objectstore.IsURL(pattern) {
		scheme, rest, _ := strings.Cut(pattern, "://")
		bucket, names, _ := strings.Cut(rest, "/")
		return scheme + "://" + bucket + "/", strings.Split(names, "/")
	}
	pattern = filepath.FromSlash(pattern)
	volume := filepath.VolumeName(pattern)
	root, rest := volume, pattern[len(volume):]
	if strings.HasPrefix(rest, separator) {
		root += separator
		rest = strings.TrimLeft(rest, separator)
	}
	return root, strings.Split(rest, separator)
}

// normalizeSeparators returns path with the separators that a listing would give it.
func normalizeSeparators(path string) string {
	listed, names := segmentsOf(path)
	for _, name := range names {
		listed = joinPath(listed, name)
	}
	return listed
}

// matchesPattern reports whether pattern matches path, without accessing the file system.
func matchesPattern(pattern, path string) bool {
	root, segments := segmentsOf(pattern)
	pathRoot, names := segmentsOf(path)
	return root == pathRoot && matchNames(segments, names)
}

func matchNames(segments, names []string) bool {
	if len(segments) == 0 {
		return len(names) == 0
	}
	segment, rest := segments[0], segments[1:]
	switch {
	case segment == "" && len(rest) > 0:
		return matchNames(rest, names)
	case segment == "**" && len(rest) == 0:
		return matchNames([]string{"**", "*"}, names)
	case segment == "**" && matchNames(rest, names):
		return true
	case len(names) == 0:
		return false
	case segment == "**":
		return matchName("*", names[0]) && matchNames(segments, names[1:])
	case hasGlobMetacharacters(segment):
		return matchName(segment, names[0]) && matchNames(rest, names[1:])
	}
	return unescape(segment) == names[0] && matchNames(rest, names[1:])
}

// matchName reports whether a wildcard matches a name.
func matchName(segment, name string) bool {
	if strings.HasPrefix(name, ".") && !strings.HasPrefix(segment, ".") {
		return false
	}
	ok, err := filepath.Match(segment, name)
	return ok && err == nil
}

type globber struct {
	// toleratesRemovals is set if files and directories may disappear during the walk.
	toleratesRemovals bool
	matches           []Info
	// symlinkMatches holds the matching paths in which a wildcard matched a symbolic link.
	symlinkMatches map[string]bool
	// literalPrefixLen is the length of the directory before the first wildcard. Longer paths were reached through a wildcard.
	literalPrefixLen int

	// These fields are used only if toleratesRemovals is set. symlinkTargets maps each matching symbolic link to its
	// target. accessErrors holds the errors for paths that could not be accessed.
	symlinkTargets map[string]string
	accessErrors   []error
}

// handleAccessError handles an error at path. A source that follows its files skips a path matched by a wildcard,
// because it retries at each scan. A bounded source fails, because its result would be incomplete.
func (g *globber) handleAccessError(path string, err error) error {
	if len(path) <= g.literalPrefixLen || !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.ELOOP) {
		return err
	}
	if !g.toleratesRemovals {
		return fmt.Errorf("%w; make the path accessible, or use a pattern that excludes it", err)
	}
	g.accessErrors = append(g.accessErrors, err)
	return nil
}

// walk adds the files below dir that match segments. linked is set if a wildcard reached dir through a symbolic
// link.
func (g *globber) walk(dir string, segments []string, linked bool) error {
	segment, rest := segments[0], segments[1:]
	switch {
	case segment == "" && len(rest) > 0:
		return g.walk(dir, rest, linked)
	case segment == "**" && len(rest) == 0:
		return g.walk(dir, []string{"**", "*"}, linked)
	case segment == "**":
		if err := g.walk(dir, rest, linked); err != nil {
			return err
		}
		return g.forEachMatch(dir, "*", func(path string, entry fs.DirEntry) error {
			if !entry.IsDir() { // symbolic links are not followed, to avoid cycles
				return nil
			}
			return g.walk(path, segments, linked)
		})
	case hasGlobMetacharacters(segment):
		return g.forEachMatch(dir, segment, func(path string, entry fs.DirEntry) error {
			linked := linked || entry.Type()&fs.ModeSymlink != 0
			if len(rest) == 0 {
				return g.addMatch(path, true, linked)
			}
			if info, err := os.Stat(path); g.toleratesRemovals && isNotExist(err) {
				return nil
			} else if err != nil {
				return g.handleAccessError(path, err)
			} else if !info.IsDir() {
				return nil
			}
			return g.walk(path, rest, linked)
		})
	}
	path := joinPath(dir, unescape(segment))
	if len(rest) == 0 {
		return g.addMatch(path, false, linked)
	}
	return g.walk(path, rest, linked)
}

// forEachMatch calls visit for the entries of dir that match segment.
func (g *globber) forEachMatch(dir, segment string, visit func(string, fs.DirEntry) error) error {
	name := dir
	if name == "" {
		name = "."
	}
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return nil
	}
	entries, err := os.ReadDir(name)
	if g.toleratesRemovals && isNotExist(err) {
		return nil
	}
	if err != nil {
		return g.handleAccessError(dir, fmt.Errorf("listing input files: %w", err))
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") && !strings.HasPrefix(segment, ".") {
			continue
		}
		if ok, err := filepath.Match(segment, entry.Name()); err != nil {
			return fmt.Errorf("the pattern part %q is malformed: %w", segment, err)
		} else if !ok {
			continue
		}
		if err := visit(joinPath(dir, entry.Name()), entry); err != nil {
			return err
		}
	}
	return nil
}

func (g *globber) addMatch(path string, wildcard, linked bool) error {
	info, kind, err := statPath(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !wildcard, g.toleratesRemovals && isNotExist(err):
		return nil
	case err != nil:
		return g.handleAccessError(path, fmt.Errorf("examining input file: %w", err))
	case wildcard && (kind.IsDir() || g.toleratesRemovals && !kind.IsRegular()):
		return nil
	case kind.IsDir():
		return fmt.Errorf("%s is a directory; to read the files in it, use %s", path, joinPath(path, "*"))
	case !kind.IsRegular():
		return fmt.Errorf("%s is not a regular file (%v); only regular files can be resumed from a position", path, kind)
	}
	if g.toleratesRemovals && (linked || !wildcard) {
		target, err := symlinkTarget(path)
		if isNotExist(err) {
			return nil
		} else if target != "" {
			g.symlinkTargets[path] = target
		}
	}
	g.matches = append(g.matches, info)
	if linked {
		g.symlinkMatches[path] = true
	}
	return nil
}

func hasGlobMetacharacters(segment string) bool { return strings.ContainsAny(segment, `*?[`) }

func unescape(segment string) string {
	if !backslashEscapes || !strings.Contains(segment, `\`) {
		return segment
	}
	var b strings.Builder
	for i := 0; i < len(segment); i++ {
		if segment[i] == '\\' && i+1 < len(segment) {
			i++
		}
		b.WriteByte(segment[i])
	}
	return b.String()
}

func joinPath(dir, name string) string {
	if dir == "" || strings.HasSuffix(dir, separatorOf(dir)) {
		return dir + name
	}
	return dir + separatorOf(dir) + name
}
