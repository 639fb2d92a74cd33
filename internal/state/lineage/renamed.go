package lineage

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

// CurrentNames maps each saved transform name to its current name in p; see model.FormerName.
func CurrentNames(names []string, p *model.Pipeline) map[string]string {
	return ApplyRenamings(names, p.Renamings())
}

// ApplyRenamings is like [CurrentNames], given the pipeline's renamings.
func ApplyRenamings(names []string, renamings []model.Renaming) map[string]string {
	now := map[string]string{}
	for _, name := range names {
		now[name] = name
	}
	for _, r := range renamings {
		applyRenaming(now, r)
	}
	return now
}

// applyRenaming finds the newest of r's former names in the checkpoint, and renames that transform and its subtransforms.
// If another saved transform already has the new name, no transform of the pipeline gets its state.
func applyRenaming(now map[string]string, r model.Renaming) {
	isUnder := func(name, transform string) bool {
		return name == transform || r.Composite && isSubtransform(name, transform)
	}
	i := slices.IndexFunc(r.Was, func(oldName string) bool {
		for _, n := range now {
			if isUnder(n, oldName) {
				return true
			}
		}
		return false
	})
	if i < 0 {
		return
	}
	for name, n := range now {
		switch {
		case isUnder(n, r.Was[i]):
			now[name] = r.Name + n[len(r.Was[i]):]
		case isUnder(n, r.Name):
			now[name] = r.Name + DisplacedSuffix + n[len(r.Name):]
		}
	}
}

// DisplacedSuffix is appended to the name of a saved transform when a renaming gives that name to another transform.
const DisplacedSuffix = " (before)"

// isSubtransform reports whether name is a subtransform of transform.
func isSubtransform(name, transform string) bool {
	rest, ok := strings.CutPrefix(name, transform)
	return ok && strings.HasPrefix(rest, "/")
}
