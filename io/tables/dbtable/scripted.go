package dbtable

import (
	"context"
	"database/sql"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/transforms"
)

// scriptedLoads lets a test supply the rows that a lookup loads.
func scriptedLoads(t *script.Table, lookup any) scripted.Input {
	in := service.ScriptedInput(t)
	in.Lookup = lookup
	in.IsTable = true
	in.FollowsClock = true
	in.Load = func(ctx context.Context, changes []scripted.Record) (any, error) {
		var rows [][]sql.NullString
		for _, c := range changes {
			texts, err := service.ScriptedTexts(t, c.Element)
			if err != nil {
				return nil, err
			}
			rows = slices.DeleteFunc(rows, func(old []sql.NullString) bool {
				hasSameKey := t.Key != nil && !slices.ContainsFunc(t.Key, func(i int) bool { return old[i] != texts[i] })
				return hasSameKey || c.Deletes && slices.Equal(old, texts)
			})
			if !c.Deletes {
				rows = append(rows, texts)
			}
		}
		return new(maps.Collect(slices.All(rows))), nil
	}
	return in
}

// fetchScripted returns all rows of a table that a test has replaced.
func fetchScripted(ctx context.Context, t *script.Table, fetch scripted.Fetch) ([]value.Row, error) {
	fetched, err := fetch(ctx)
	if err != nil {
		return nil, err
	}
	texts := *fetched.(*map[int][]sql.NullString)
	return decodeLookedUp(t, len(texts), func(i int) []sql.NullString { return texts[i] })
}

// scriptedOutput lets a test see the rows that are written to t.
func scriptedOutput(t *script.Table) scripted.Output {
	out := t.ScriptedOutput()
	out.Rows = func(element any) (removed, added any) {
		c, isChange := element.(*transforms.Change[row])
		if !isChange {
			return nil, element
		}
		if c.Kind != transforms.Insert {
			removed = &c.Old
		}
		if c.Kind != transforms.Delete {
			added = &c.New
		}
		return removed, added
	}
	if t.Key != nil {
		out.Key = func(r any) (string, error) { return string(r.(*row).Key), nil }
		out.KeyColumns = service.KeyNames(t)
	}
	return out
}
