package upgrade

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// This file compares the SQL between tables and their consumers with that of a checkpoint. It detects an edit without a
// replay, but cannot tell whether the edit affects any row.

// originsWithEditedSQL returns the origins of an input that retract rows, and whose rows now pass through other SQL. It
// returns nil if the checkpoint does not record SQL.
func (u *planner) originsWithEditedSQL(in *Input) (edited []*Collection) {
	saved := u.old.Transforms
	if !u.comparesSQL() && !u.old.TablesKeepDigests || u.lacksDescription {
		return nil
	}
	for _, c := range in.Origins {
		retracts := changesRows(c)
		before, wasRead := logicBetween(saved, c.Producer.Name, in)
		now, _ := logicBetween(u.current, c.Producer.Name, in)
		if retracts && wasRead && before != now {
			edited = append(edited, c)
		}
	}
	return edited
}

// hasEditedSQLWithoutDigests reports whether the SQL between a table and the input has changed, and no replay can show
// whether the rows are the same. An example is a new filter on a savepoint of the Kafka runner.
func (s subject) hasEditedSQLWithoutDigests() bool {
	if s.old.TablesKeepDigests {
		return len(s.originsWithEditedSQL(s.in)) > 0
	}

	// If all sources are bounded, an edit applies to the rest of the run.
	lacksRows := s.job.RetainsRows && s.hasReleasedTable()
	return (s.saved == nil || lacksRows) && s.hasEditedSQL(s.in)
}

// hasReleasedTable reports whether an existing table of the input has discarded its rows.
func (s subject) hasReleasedTable() bool {
	return slices.ContainsFunc(s.in.Origins, func(c *Collection) bool {
		return isTable(c) && !s.isNew(c.Producer) && s.whyNotReplayable(c) != nil
	})
}

// hasEditedSQL reports whether the SQL between a table and the input has changed.
func (u *planner) hasEditedSQL(in *Input) bool {
	return slices.ContainsFunc(u.originsWithEditedSQL(in), isTable)
}

// logicBetween returns a digest of the SQL on the paths from a table to an input, and whether there is such a path. The
// digest is "" if the paths have no SQL.
func logicBetween(graph []Transform, table string, in *Input) (digest string, isReached bool) {
	// Only the transforms that the table reaches have a digest. The graph is in topological order.
	digests := map[int]string{}
	for i, t := range graph {
		if t.Name == in.Node.Name && in.Port < len(t.From) {
			digest, isReached = digests[t.From[in.Port]]
			return digest, isReached
		}

		var paths []string
		for _, from := range t.From {
			if upstream, ok := digests[from]; ok {
				paths = append(paths, upstream)
			}
		}

		switch {
		case t.Name == table:
			digests[i] = ""
		case paths == nil:
		case slices.ContainsFunc(in.Origins, func(c *Collection) bool { return c.Producer.Name == t.Name }):
			// The paths through another origin are compared from that origin.
		default:
			digests[i] = extendLogic(paths, t.Logic)
		}
	}
	return "", false
}

// extendLogic returns the digest of a transform with the given logic, which a table reaches on the given paths.
func extendLogic(paths []string, logic string) string {
	slices.Sort(paths) // the branches of a union have no order
	last := paths[len(paths)-1]
	if logic == "" && (len(paths) == 1 || last == "") {
		return last
	}
	return digestOf(append(paths, logic))
}

// digestOf returns a short hash.
func digestOf(parts []string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return fmt.Sprintf("%x", sum[:8])
}
