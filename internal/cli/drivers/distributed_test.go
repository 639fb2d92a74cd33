package drivers

import (
	"log/slog"
	"testing"
)

// SQL infers the types of a file as an earlier release did, unless it knows that the job has never read the file.
func TestAPortableJobWithoutASavepointHasReadNoSource(t *testing.T) {
	d := &distributedDriver{Options: newOptions()}
	*d.Logger = slog.New(slog.DiscardHandler)
	record, err := d.storedSchemas(t.Context())
	if err != nil || record.Names == nil || len(record.Names) > 0 {
		t.Errorf("without a savepoint, the sources are %#v, and the error is %v; want an empty list", record.Names, err)
	}

	*d.Restore = t.TempDir()
	record, err = d.storedSchemas(t.Context())
	if err != nil || record.Names != nil {
		t.Errorf("with a savepoint, the sources are %#v, and the error is %v; want them to be unknown", record.Names, err)
	}
}
