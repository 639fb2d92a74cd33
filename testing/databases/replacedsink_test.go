package databases_test

import (
	"database/sql"
	"testing"

	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func TestAReplacedSQLiteSinkRejectsASlice(t *testing.T) {
	type tagged struct {
		ID   int
		Tags []string
	}
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	build := func(p *model.Pipeline) error {
		sqlio.Write(transforms.Create(p, tagged{1, []string{"a"}}), db, "tags", sqlio.Upsert[tagged]("tags", "id"), sqlio.WriteOptions{})
		return nil
	}
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		streamtest.ReplaceSink[tagged](job, "tags")
		job.WantError("converting the field Tags", job.End)
	})
}
