package wholejobs

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func archiveTo(dir string) func(*model.Pipeline) error {
	return func(p *model.Pipeline) error {
		var bad csvio.BadRows
		totals := csvio.Read(p, "totals/*.csv", csvio.Options[Total]{
			EventTime: func(t Total) model.Timestamp { return model.TimestampOf(t.Hour) },
			Follow:    &files.Follow{FollowClock: time.Minute},
		}, bad.To(), model.Name("totals"))
		transforms.Print(bad.Collection(), model.Name("bad"))

		byDay := folders.By[Total]{{Name: "day", Time: time.DateOnly, Marker: "_SUCCESS"}}
		textio.WriteBy(totals, filepath.Join(dir, "part"), byDay, func(t Total) string { return t.Shop }, textio.WriteOptions{}, model.Name("archive"))
		return nil
	}
}

func TestAPartitionIsMarkedAfterAnOutage(t *testing.T) {
	dir := t.TempDir()
	day := filepath.Join(dir, "day=2025-01-01")
	isMarked := func() bool {
		_, err := os.Stat(filepath.Join(day, "_SUCCESS"))
		return err == nil
	}
	streamtest.RunJob(t, archiveTo(dir), func(job *streamtest.Job) {
		totals := streamtest.ReplaceRawSource(job, "totals", 1)
		bad := streamtest.ReplaceSink[csvio.BadRow](job, "bad")
		totals.Send(0, "shop,hour,cents", "north,2025-01-01T00:00:00Z,5", "south,yesterday,1")
		job.Elapse(23 * time.Hour)
		if isMarked() || len(bad.Rows()) != 1 {
			t.Errorf("before midnight: marked %v, bad rows %v", isMarked(), bad.Rows())
		}

		totals.Send(0, "east,2025-01-01T23:00:00Z,5")
		job.Crash()
		job.Elapse(2 * time.Hour)
		job.Restart()
		job.Checkpoint()
	}, streamtest.CheckVariations())

	var written []byte
	parts, _ := filepath.Glob(filepath.Join(day, "part*"))
	for _, part := range parts {
		content, _ := os.ReadFile(part)
		written = append(written, content...)
	}
	if !isMarked() || string(written) != "north\neast\n" {
		t.Errorf("after midnight: marked %v, rows %q", isMarked(), written)
	}
}

func TestFilesAreReplacedByTheirRows(t *testing.T) {
	streamtest.RunJob(t, archiveTo("archive"), func(job *streamtest.Job) {
		totals := streamtest.ReplaceSource[Total](job, "totals")
		archive := streamtest.ReplaceSink[Total](job, "archive")
		totals.Add(Total{"north", hour(1), 5})
		job.Elapse(48 * time.Hour)
		archive.Want(t, Total{"north", hour(1), 5})
	})
}
