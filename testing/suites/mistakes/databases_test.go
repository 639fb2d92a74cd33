package mistakes_test

import (
	"database/sql"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

func init() {
	db, cutover := new(sql.DB), time.Date(2025, time.March, 1, 0, 0, 0, 0, time.UTC)
	topics["sql-sources"] = []mistake{
		{"a read without options", func(p *model.Pipeline) { sqlio.Read[flight](p, nil, sqlio.ReadOptions{PageRows: -1}) }},
		{"a row type that is not a struct", func(p *model.Pipeline) {
			sqlio.Read[string](p, db, sqlio.ReadOptions{Table: "flights", Key: []string{"id"}})
		}},
		{"a row type without exported fields", func(p *model.Pipeline) {
			sqlio.Read[onlyRead](p, db, sqlio.ReadOptions{Table: "flights", Key: []string{"id"}})
		}},
		{"a poll without a column", func(p *model.Pipeline) {
			sqlio.Poll[flight](p, db, sqlio.PollOptions{Table: "flights", Query: "SELECT 1", Every: -time.Second})
		}},
		{"a lookup without a key", func(p *model.Pipeline) {
			sqlio.Lookup[string, flight](p, db, nil, sqlio.LookupOptions{Table: "flights", MaxRows: -1})
		}},
	}
	topics["sql-mirrors"] = []mistake{
		{"a read of text without columns", func(p *model.Pipeline) {
			transforms.Read(p, sqlio.TextSource(db, sqlio.ReadOptions{Table: "flights", Key: []string{"id"}}, nil))
		}},
		{"a mirror without a key", func(p *model.Pipeline) { sqlio.Mirror(somePairs(p), db, sqlio.MirrorOptions{Table: "sums"}) }},
		{"a mirror whose key is not a field", func(p *model.Pipeline) {
			sqlio.Mirror(somePairs(p), db, sqlio.MirrorOptions{Table: "sums", Key: []string{"name"}})
		}},
		{"a mirror of a table whose name is not a sink name", func(p *model.Pipeline) {
			sqlio.Mirror(somePairs(p), db, sqlio.MirrorOptions{Table: "daily sums", Key: []string{"key"}})
		}},
		{"a mirror with an unknown ownership", func(p *model.Pipeline) {
			sqlio.Mirror(somePairs(p), db, sqlio.MirrorOptions{Table: "sums", Key: []string{"key"}, Ownership: 7})
		}},
	}
	topics["backfill"] = []mistake{
		{"swapped sources", func(p *model.Pipeline) {
			transforms.Backfill[int64, int64](p, source.Sequence{Unbounded: true}, source.Sequence{To: 1}, cutover)
		}},
		{"no live source", func(p *model.Pipeline) { transforms.Backfill[int64, int64](p, source.Sequence{To: 1}, nil, cutover) }},
		{"no cut-over time", func(p *model.Pipeline) {
			transforms.Backfill[int64, int64](p, source.Sequence{To: 1}, source.Sequence{Unbounded: true}, time.Time{})
		}},
	}
}
