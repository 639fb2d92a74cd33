package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file applies a pipeline's renamings (model.FormerName), and the new numbers of unnamed sinks and SQL transforms, to a
// checkpoint before the two are compared, so that no other code needs to handle former names.

// withCurrentNames returns a copy of a manifest in which every transform and state has its current name.
func withCurrentNames(from *checkpoint.Manifest, now map[string]string) *checkpoint.Manifest {
	m := new(*from)
	m.Transforms, m.Cells = slices.Clone(m.Transforms), slices.Clone(m.Cells)
	m.Stages, m.Sources, m.Sinks = slices.Clone(m.Stages), slices.Clone(m.Sources), slices.Clone(m.Sinks)
	for i := range m.Transforms {
		t := &m.Transforms[i]
		t.Name = now[t.Name]
		t.Tables = slices.Clone(t.Tables)
		for j := range t.Tables {
			t.Tables[j].Taps = renamedTaps(now, t.Tables[j].Taps)
		}
	}
	for i := range m.Stages {
		s := &m.Stages[i]
		s.Name, s.Waiting = currentName(now, s.Name), slices.Clone(s.Waiting)
		for j := range s.Waiting {
			s.Waiting[j] = currentName(now, s.Waiting[j])
		}
	}
	for i := range m.Sources {
		m.Sources[i].Name = currentName(now, m.Sources[i].Name)
	}
	for i := range m.Sinks {
		m.Sinks[i].Name = currentName(now, m.Sinks[i].Name)
	}
	for i := range m.Cells {
		m.Cells[i].Name = currentName(now, m.Cells[i].Name)
	}
	return m
}

// renamedTaps returns taps with the current names of their tables, by which they are aligned.
func renamedTaps(now map[string]string, taps []checkpoint.Tap) []checkpoint.Tap {
	taps = slices.Clone(taps)
	for i, tap := range taps {
		var names []string
		for _, quoted := range quotedPattern.FindAllString(tap.From, -1) {
			name, _ := strconv.Unquote(quoted) // TableNames has quoted it
			names = append(names, currentName(now, name))
		}
		if names != nil {
			taps[i].From = fmt.Sprintf("%q", upgrade.SortedSet(names))
		}
	}
	return taps
}

// quotedPattern matches a quoted Go string.
var quotedPattern = regexp.MustCompile(`"(\\.|[^"\\])*"`)

// currentName returns the current name of a transform or state. A state's name starts with its transform's name.
func currentName(now map[string]string, name string) string {
	for end := len(name); end > 0; end = strings.LastIndexByte(name[:end], '/') {
		if n, ok := now[name[:end]]; ok {
			return n + name[end:]
		}
	}
	return name
}

// discardWaitingEvents renames a cell of transforms.JoinAsOf in the stored schemas of some joins. The state backend then
// skips its values, like those of any removed cell.
func discardWaitingEvents(m *checkpoint.Manifest, joins map[*upgrade.Node]bool) {
	rename := strings.NewReplacer("\ncell \"waiting\" ", "\ncell \"waiting before an edit\" ")
	for join := range joins {
		for i, cell := range m.Cells {
			if upgrade.TransformOf(cell.Name) == join.Name {
				m.Cells[i].Schemas = lists.Map(cell.Schemas, rename.Replace)
			}
		}
	}
}
