package blocks_test

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

var recordReaders = flag.Bool("record-readers", false, "replace the samples of readers, which must never be necessary")

// openTable restores the stage of a table with the named consumers, and returns its log.
func openTable(t *testing.T, log []byte, readers []string) ([]byte, error) {
	t.Helper()
	var p model.Pipeline
	orders := transforms.Table(transforms.Create(&p, model.KVOf("ann", 1)), model.Name("orders"))
	for _, name := range readers {
		transforms.CombinePerKey(orders, transforms.Sum, model.Name(name))
	}
	j, err := blocks.NewJob(&p, 1)
	if err != nil {
		t.Fatal(err)
	}
	j.RejectEditedQueries()
	task, err := j.Open(t.Context(), 1, 0, log)
	if err != nil {
		return nil, err
	}
	defer task.Close()
	task.RequestFullSnapshot()
	result, err := task.FinishBundle()
	return result.Log, err
}

// The samples are logs whose headers have the key "readers". An empty list must not be taken for a missing one.
func TestStoredReadersRevealANewConsumer(t *testing.T) {
	for path, readers := range map[string][]string{"testdata/onereader": {"sum"}, "testdata/noreaders": nil} {
		if *recordReaders {
			log, err := openTable(t, nil, readers)
			if err == nil {
				err = os.WriteFile(path, log, 0o666)
			}
			if err != nil {
				t.Fatal(err)
			}
		}

		sample, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := openTable(t, sample, readers); err != nil {
			t.Errorf("%s with the same readers: %v", path, err)
		}
		_, err = openTable(t, sample, append(readers, "added"))
		if err == nil || !strings.Contains(err.Error(), "added: it is new, and would miss the existing rows") {
			t.Errorf("%s with another reader: %v", path, err)
		}
	}
}
