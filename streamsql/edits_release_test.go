package streamsql_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// forgetOperators makes the job's checkpoints look like those of a release that did not record SQL operators.
func (j *scriptJob) forgetOperators() {
	j.Helper()
	paths, _ := filepath.Glob(filepath.Join(j.checkpoints.Dir, "checkpoints", "*", "manifest.json"))
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			j.Fatal(err)
		}

		// A reader ignores unknown fields. The manifest ends with the checksum of the text before it.
		withoutSQL := strings.NewReplacer(`"sql": {`, `"unknown": {`, `"logic": `, `"unknown": `)
		body, _, _ := strings.Cut(withoutSQL.Replace(string(text)), ",\n  \"sha256\"")
		text = fmt.Appendf(nil, "%s,\n  \"sha256\": \"%x\"\n}\n", body, sha256.Sum256([]byte(body)))
		if err := os.WriteFile(path, text, 0o644); err != nil || !json.Valid(text) {
			j.Fatalf("rewriting %s: %v", path, err)
		}
	}
}

func TestACheckpointWithoutADescriptionNeedsTheUnchangedScriptOnce(t *testing.T) {
	const advice = "run the unchanged program once"
	j := newCountingJob(t)
	j.want("a 2; b 1", insert(countA, countB))
	j.forgetOperators()
	j.refuses(insert(countB, countA), "it reads other sources", advice)
	j.refuses(insert(countA, countB, countA), "it is new", advice)
	j.checkpoints.AllowDropped = true
	j.refuses(insert(countA), "its state would be dropped", advice)

	j.checkpoints.AllowDropped = false
	j.want("a 2; b 1", insert(countA, countB))
	j.add("a", Order{3, "x", 1, at(3)})
	j.want("a 3; b 1", insert(countB, countA))
}

// pairsWithKey returns a program that queries a table of orders, whose values have the type V.
func pairsWithKey[V any](j *scriptJob, source, sql string, valueOf func(Order) V) func(*model.Pipeline) {
	type key struct{ ID int }
	return func(p *model.Pipeline) {
		j.unread["a"] = true
		orders := transforms.Read(p, &tableLog{job: j, table: "a"}, model.Name(source))
		pairs := transforms.Map(orders, func(o Order) model.KV[key, V] { return model.KVOf(key{int(o.Cents)}, valueOf(o)) })
		j.collect(streamsql.Query[Line](p, "q", sql, streamsql.From("t", pairs, streamsql.PrimaryKey("shop"))))
	}
}

func TestRowsWithoutAnImplicitColumnAreReadAgain(t *testing.T) {
	type (
		shop       struct{ Shop string }
		shopWithID struct {
			Shop string
			ID   int
		}
	)
	const shops, ids = "SELECT shop FROM t", "SELECT shop || value_id FROM t"
	withID := func(o Order) shopWithID { return shopWithID{o.Shop, int(o.ID)} }
	j := newScriptJob(t)
	j.add("a", Order{1, "x", 10, at(1)}, Order{2, "y", 20, at(2)})
	j.program = pairsWithKey(j, "orders", shops, func(o Order) shop { return shop{o.Shop} })
	j.want("x; y", "")

	j.program = pairsWithKey(j, "orders", ids, withID)
	if err := j.run(anyResult, ""); err == nil || !strings.Contains(err.Error(), "a stored row of t lacks column value_id; to read the rows again") {
		t.Fatalf("got the error %v and the log:\n%s", err, &j.log)
	}

	j.checkpoints.AllowDropped = true
	j.program = pairsWithKey(j, "orders again", shops, withID)
	j.want("x; y", "")

	j.checkpoints.AllowDropped = false
	j.program = pairsWithKey(j, "orders again", ids, withID)
	j.want("x1; y2", "")
}
