package savepoints_test

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/savepoints"
	"github.com/millrace/millrace/transforms"
)

func TestTheLastWatermarkSurvivesASavepoint(t *testing.T) {
	var p model.Pipeline
	transforms.Read(&p, source.Source[int](new(counter)), model.Name("numbers"))
	job, err := blocks.NewJob(&p, 2)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "state")
	err = savepoints.Write(dir, &p, time.Unix(1, 0), func(to keygroup.ExportTarget) error {
		for _, last := range []*model.Timestamp{nil, new(model.Timestamp(75)), new(model.Timestamp(20))} {
			to.Reading(job.Plan.Stages[0], keygroup.SourceProgress{LastWatermark: last})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	found, err := savepoints.LocateCheckpoint(t.Context(), dir, &p, compat.Options{}, quiet)
	if err != nil {
		t.Fatal(err)
	}
	var want changelog.Entry
	want.Set("last numbers", []byte("75"))
	err = found.Import(t.Context(), job, filepath.Join(t.TempDir(), "copy"), func(group int, s *keygroup.Snapshot) error {
		if !bytes.Contains(s.Values, want) {
			t.Errorf("key group %d has %q, want %q in it", group, s.Values, want)
		}
		return nil
	})
	if err := errors.Join(err, found.Close()); err != nil {
		t.Fatal(err)
	}
}
