package keyedsides

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file has the stored samples of the stateful functions in file connectors.

// enterEmptyDirectory lets a sample refer to files by relative paths. It returns the absolute path of the sample.
func enterEmptyDirectory(t *testing.T, sample string) string {
	t.Helper()
	path, err := filepath.Abs(sample)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	return path
}

// linesRead is the position of the queue in the sample of ReadAll.
const linesRead = 640

// writeSampleLines writes the file that the sample of ReadAll names.
func writeSampleLines(t *testing.T) (lines []string) {
	t.Helper()
	for i := range 800 {
		lines = append(lines, fmt.Sprintf("%03d", i))
	}

	// A position includes the file's modification time.
	modified := time.Unix(1e9, 0)
	if err := errors.Join(os.WriteFile("lines", []byte(strings.Join(lines, "\n")), 0o666), os.Chtimes("lines", modified, modified)); err != nil {
		t.Fatal(err)
	}
	return lines
}

// Each sample has a queue with a file that is partly read. Only the second counts the rows before its position.
const (
	uncountedSample = "testdata/readall.zip"
	countedSample   = "testdata/readallrows.zip"
)

func TestAStoredQueueOfReadAllResumes(t *testing.T) {
	for _, sample := range []string{uncountedSample, countedSample} {
		t.Run(filepath.Base(sample), func(t *testing.T) { resumeReadAll(t, sample) })
	}
}

func resumeReadAll(t *testing.T, sample string) {
	path := enterEmptyDirectory(t, sample)
	lines := writeSampleLines(t)
	build := func(names model.PCollection[pair]) model.PCollection[string] {
		return transforms.Map(textio.ReadAll(transforms.Keys(names), textio.Options{}), func(line model.KV[string, string]) string {
			if *record { // the job must stop within the file
				time.Sleep(100 * time.Millisecond)
			}
			return line.Value
		})
	}
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		if *record {
			j.Checkpoints.Every = time.Hour
			j.run(t, topic{rows: []pair{kv("lines", 0)}}, build, lines[:linesRead]...)
			j.saveSample(t, path)
			return
		}

		j.restoreSample(t, path)
		time.Sleep(time.Hour)
		j.run(t, topic{rows: make([]pair, 1)}, build, lines[linesRead:]...) // the name must come from the state
	})
}

func TestAStoredQueueOfReadAllGetsFailedFiles(t *testing.T) {
	t.Run("uncounted", func(t *testing.T) { failResumedFile(t, uncountedSample, files.UnknownRows) })
	t.Run("counted", func(t *testing.T) { failResumedFile(t, countedSample, linesRead) })
}

func failResumedFile(t *testing.T, sample string, wantRows int64) {
	path := enterEmptyDirectory(t, sample)
	lines := writeSampleLines(t)
	build := func(names model.PCollection[pair]) model.PCollection[string] {
		var failed files.FailedFiles
		rows := textio.ReadAll(transforms.Keys(names), textio.Options{}, failed.To())
		failures := transforms.Map(failed.Collection(), func(f files.FailedFile) string { return fmt.Sprint(f.Name, " ", f.Rows) })
		return transforms.Flatten(transforms.Values(rows), failures)
	}
	resume := func(want ...string) {
		synctest.Test(t, func(t *testing.T) {
			j := newJob(t)
			j.restoreSample(t, path)
			time.Sleep(time.Hour)
			j.run(t, topic{rows: make([]pair, 1)}, build, want...)
		})
	}
	resume(lines[linesRead:]...)

	// The rows of the new content say nothing about the rows that were emitted.
	if err := os.WriteFile("lines", []byte("replaced\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	resume(fmt.Sprint("lines ", wantRows))
}

// The sample has the lanes of an open partition, whose only row is committed.
func TestAStoredOpenPartitionGetsItsMarker(t *testing.T) {
	const marker = "1970-01-01/_SUCCESS"
	path := enterEmptyDirectory(t, "testdata/markers.zip")
	build := func(amounts model.PCollection[pair]) model.PCollection[string] {
		keys := transforms.Keys(amounts)
		textio.WriteBy(keys, "out", folders.By[string]{{Time: time.DateOnly, Marker: "_SUCCESS"}}, strings.ToUpper, textio.WriteOptions{}, model.Name("out"))
		return keys
	}
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		amounts := topic{rows: []pair{kv("a", 1)}}
		if *record {
			j.run(t, amounts, build, "a")
			j.saveSample(t, path)
			return
		}

		j.restoreSample(t, path)
		j.Checkpoints.AllowChangedIO = true // the output was in another temporary directory
		time.Sleep(time.Hour)
		j.run(t, amounts, build)
		if _, err := os.Stat(marker); err == nil {
			t.Fatal("the partition has a marker before its end")
		}

		amounts.watermark = second(0).Add(25 * time.Hour)
		j.run(t, amounts, build)
		if _, err := os.Stat(marker); err != nil {
			t.Fatal(err)
		}
	})
}
