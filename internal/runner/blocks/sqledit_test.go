package blocks_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

type visit struct {
	Page string
	At   time.Time
}

// visitsPer returns a job that lists the visited pages for each window of the given size.
func visitsPer(t *testing.T, size string) *blocks.Job {
	t.Helper()
	var p model.Pipeline
	visits := transforms.Create(&p, visit{"/home", time.Unix(1, 0)})
	query := "SELECT page, window_start AS at FROM TUMBLE(visits, at, INTERVAL '" + size + "') GROUP BY page, window_start"
	streamsql.Query[visit](&p, "pages", query, streamsql.From("visits", visits, streamsql.EventTime("at")))
	j, err := blocks.NewJob(&p, 1)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// The name of a SQL operator has a hash of its definition, so the advice to keep names would not help.
func TestARefusedSQLEditNamesItsLikelyCauses(t *testing.T) {
	was := visitsPer(t, "1 minute")
	task, err := was.Open(t.Context(), 1, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range read(t, was) {
		if err := task.ProcessBlock(b.Data); err != nil {
			t.Fatal(err)
		}
	}
	result, err := task.FinishBundle()
	if err := errors.Join(err, task.Close()); err != nil {
		t.Fatal(err)
	}

	_, err = visitsPer(t, "5 minutes").Open(t.Context(), 1, 0, result.Log)
	if err == nil || !strings.Contains(err.Error(), "the query's windows, keys or joins") {
		t.Errorf("got %v, want a refusal that mentions windows", err)
	}

	// The error advises undoing the edit.
	task, err = visitsPer(t, "1 minute").Open(t.Context(), 1, 0, result.Log)
	if err != nil {
		t.Fatal(err)
	}
	if err := task.Close(); err != nil {
		t.Error(err)
	}
}
