package filesource

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/io/internal/stored"
)

// A followed file that the pattern matches through a symbolic link is tracked by the path of the
// link's target, because rotation happens in the target's directory.

// symlinkTarget returns the file that the symbolic link at path finally leads to, or "" if path is not a link.
func symlinkTarget(path string) (string, error) {
	if info, err := os.Lstat(path); err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return "", err
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	// Paths are compared as strings. If the target is in the same directory as the link, spell that directory as the
	// pattern does, without resolving it.
	dir, _ := filepath.Split(path)
	if at, err := filepath.EvalSymlinks(dir + "."); err == nil && at == filepath.Dir(target) {
		return dir + filepath.Base(target), nil
	}
	return target, nil
}

// resolveLinks replaces each symbolic link among the given files with its target. It omits a link if the pattern also
// matches the target directly.
func (l *directoryScan) resolveLinks(found []Info, targets map[string]string) []Info {
	if len(targets) == 0 {
		return found
	}
	seen := map[string]bool{}
	for _, file := range found {
		if targets[file.Path] == "" {
			seen[file.ID] = true
		}
	}
	resolved := found[:0]
	for _, file := range found {
		if target := targets[file.Path]; target != "" {
			if seen[file.ID] {
				continue
			}
			seen[file.ID], l.symlinksByTarget[target], file.Path = true, file.Path, target
		}
		resolved = append(resolved, file)
	}
	for _, e := range l.Files { // older checkpoints store the link's path instead of the target's
		if target := targets[string(e.Path)]; target != "" {
			e.Link, e.Path = e.Path, stored.Path(target)
		}
	}
	return resolved
}

// followRetargetedLinks resumes reading in a symbolic link's new target, if that target starts with the old content.
func (l *directoryScan) followRetargetedLinks() {
	if len(l.symlinksByTarget) == 0 {
		return
	}
	previous := map[string]*trackedFile{}
	for _, e := range l.Files {
		if e.Link != "" && e.Mark.Bytes > 0 && e.originalPath() == string(e.Path) {
			previous[string(e.Link)] = e
		}
	}
	for _, s := range l.scannedFiles {
		e := previous[s.symlinkPath]
		if e == nil || s.tracked != nil {
			continue
		}
		old := l.byID[string(e.ID)]
		if old != nil && old.tracked == e && old.matchesPattern || !l.linkIfSameContent(e, s) {
			continue
		}
		if e.Origin = ""; old != nil && old != s && old.tracked == e {
			old.tracked = nil
		}
	}
}
