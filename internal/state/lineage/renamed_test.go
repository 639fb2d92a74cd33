package lineage

import (
	"maps"
	"testing"

	"github.com/millrace/millrace/model"
)

func TestNamesInACheckpointAreReplacedByTheirSuccessors(t *testing.T) {
	for _, c := range []struct {
		name      string
		there     []string
		renamings []model.Renaming
		want      map[string]string // the new names, by old name; unchanged names are omitted
	}{
		{"a transform", []string{"count", "counts", "Read"}, []model.Renaming{{Name: "tally", Was: []string{"count"}}}, map[string]string{"count": "tally"}},
		{"children of a composite", []string{"orders/left", "orders/right", "orders2/left"}, []model.Renaming{{Name: "sales", Was: []string{"orders"}, Composite: true}},
			map[string]string{"orders/left": "sales/left", "orders/right": "sales/right"}},
		{"a composite and its child", []string{"orders/left"}, []model.Renaming{{Name: "sales", Was: []string{"orders"}, Composite: true}, {Name: "sales/first", Was: []string{"sales/left"}}},
			map[string]string{"orders/left": "sales/first"}},
		{"the newest former name wins", []string{"old", "older"}, []model.Renaming{{Name: "now", Was: []string{"oldest", "old", "older"}}}, map[string]string{"old": "now"}},
		{"new name belonged to another transform", []string{"count", "watch"}, []model.Renaming{{Name: "watch", Was: []string{"count"}}},
			map[string]string{"count": "watch", "watch": "watch (before)"}},
		{"old name is a prefix, but not a composite", []string{"day", "day/total"}, []model.Renaming{{Name: "daily", Was: []string{"day"}}}, map[string]string{"day": "daily"}},
		{"new name is a prefix, but not a composite", []string{"total", "day/x"}, []model.Renaming{{Name: "day", Was: []string{"total"}}}, map[string]string{"total": "day"}},
		{"already renamed", []string{"now"}, []model.Renaming{{Name: "now", Was: []string{"old"}}}, nil},
		{"former name not in the checkpoint", []string{"other"}, []model.Renaming{{Name: "now", Was: []string{"old"}}}, nil},
	} {
		now, got := map[string]string{}, map[string]string{}
		for _, n := range c.there {
			now[n] = n
		}
		for _, r := range c.renamings {
			applyRenaming(now, r)
		}
		for was, n := range now {
			if was != n {
				got[was] = n
			}
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
