package keyedsides

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
)

var record = flag.Bool("record", false, "replace the samples of the selected tests, which must never be necessary")

func (j *job) saveSample(t *testing.T, path string) {
	t.Helper()
	var data bytes.Buffer
	w := zip.NewWriter(&data)
	if err := errors.Join(w.AddFS(os.DirFS(j.Checkpoints.Dir)), w.Close(), os.WriteFile(path, data.Bytes(), 0o666)); err != nil {
		t.Fatal(err)
	}
}

func (j *job) restoreSample(t *testing.T, path string) {
	t.Helper()
	sample, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer sample.Close()
	if err := os.CopyFS(j.Checkpoints.Dir, sample); err != nil {
		t.Fatal(err)
	}
}

// The sample has elements that wait for a side input, and a watermark that waits for them.
func TestAStoredSampleResumes(t *testing.T) {
	const path = "testdata/waiting.zip"
	limits := topic{rows: []pair{kv("a", 10)}}
	build := func(amounts model.PCollection[pair]) model.PCollection[string] {
		sums, _ := limitedBy(limits.table(amounts.Pipeline())).apply(amounts)
		return sums
	}
	synctest.Test(t, func(t *testing.T) {
		j, amounts := newJob(t), topic{rows: []pair{kv("a", 1), kv("a", 2)}, watermark: second(100)}
		if *record {
			limits.delay = time.Hour
			j.run(t, amounts, build)
			j.saveSample(t, path)
			return
		}

		j.restoreSample(t, path)
		time.Sleep(time.Hour)
		amounts.rows = make([]pair, 2) // the result must come from the state
		j.run(t, amounts, build, "timer a 3/10")
	})
}
