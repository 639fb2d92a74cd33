package queries_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// The client decodes each response from JSON and passes the next-page key back, as it would over HTTP.
func TestPagingThroughKeysThatAreNotUTF8(t *testing.T) {
	var p model.Pipeline
	var byString []model.KV[string, int]
	var byStruct []model.KV[stall, int]
	for i, key := range []string{"a", "key64:AWE", "\x80", "\x81", "\ufffd", "\xfe", "\xff\x00"} {
		byString, byStruct = append(byString, model.KVOf(key, i)), append(byStruct, model.KVOf(stall{City: key}, i))
	}
	queries.Publish(transforms.Create(&p, byString...), "strings")
	queries.Publish(transforms.Create(&p, byStruct...), "structs")
	job := runToCompletion(t, &p, 2).(runners.Querier)
	for _, table := range []string{"strings", "structs"} {
		var got []int
		for q := (runners.Query{Table: table, Limit: 1}); len(got) < 10; {
			answer, err := job.Query(t.Context(), q)
			if err != nil {
				t.Fatal(err)
			}
			var page struct {
				Rows []struct{ Value int }
				Next *runners.KeyText
			}
			if body, err := json.Marshal(answer); err != nil || json.Unmarshal(body, &page) != nil {
				t.Errorf("%s: %s, %v", table, body, err)
				break
			}
			if got = append(got, page.Rows[0].Value); page.Next == nil {
				break
			}
			q.From = *page.Next
		}
		if !slices.Equal(got, []int{0, 1, 2, 3, 4, 5, 6}) {
			t.Errorf("%s: the pages have %v", table, got)
		}
	}
}
