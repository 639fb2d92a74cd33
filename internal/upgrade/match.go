package upgrade

import (
	"slices"

	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/util/lists"
)

// A Matching pairs the transforms of a stored job with those of the new one.
type Matching struct {
	// Names maps stored names to current names.
	Names map[string]string
	// Unmatched explains why stored transforms of SQL have no counterpart, by their index.
	Unmatched map[int]*Note
	// InheritsVersions holds the temporal joins that take only the versions of their counterparts. The runner must discard the
	// waiting events, which have other columns.
	InheritsVersions map[*Node]bool
}

// Match applies [model.FormerName], and follows the unnamed sinks and the parts of SQL statements that an edit has
// renumbered. It precedes [Decide], because a runner needs the names to gather evidence about the state.
func Match(old *Stored, job *Job, can Capabilities) Matching {
	names := lists.Map(old.Transforms, func(t Transform) string { return t.Name })
	m := Matching{Names: lineage.ApplyRenamings(names, job.Renamings)}
	matchSinks(m.Names, old, job)
	if can.ChecksConnectors {
		matchRenamedConsumers(m.Names, old, job)
	}
	if can.MovesState && slices.ContainsFunc(job.Nodes, isSQL) {
		sql := matchSQL(m.Names, old, job, can)
		m.Unmatched = sql.reasons
		m.InheritsVersions = sql.inheritsVersions
	}
	return m
}

// formerNames maps the current names of the renamed transforms to their stored names.
func (m Matching) formerNames() map[string]string {
	former := map[string]string{}
	for _, before := range sortedKeys(m.Names) {
		if now := m.Names[before]; now != before {
			former[now] = before
		}
	}
	return former
}

// WithNames returns a copy of s whose transforms have other names.
func (s *Stored) WithNames(now map[string]string) *Stored {
	renamed := new(*s)
	renamed.Transforms = slices.Clone(s.Transforms)
	for i, t := range renamed.Transforms {
		renamed.Transforms[i].Name = now[t.Name]
	}
	return renamed
}
