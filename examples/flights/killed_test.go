package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/examples/flights/internal/report"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/killtest"
	"github.com/millrace/millrace/transforms"
)

var kills = flag.Int("kills", 5, "how many processes are killed")

// flightsToFiles is a variant of the example that writes to files. It writes flights continuously, and the hourly
// results at the end.
var flightsToFiles = killtest.Program{
	Name:    "flights",
	Prepare: func(folder string) error { return writeTable(filepath.Join(folder, "flights.csv")) },
	Run:     runToFiles,
	Outputs: []string{"hours*", "departed*", "cancelled*", "bad*"},
}

func TestMain(m *testing.M) { os.Exit(killtest.Main(m, flightsToFiles)) }

func TestKilledFlightsJobIsExactlyOnce(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it kills processes at random")
	flightsToFiles.Test(t, *kills)
}

func runToFiles(folder string) error {
	s := Settings{Input: filepath.Join(folder, "flights.csv"), Window: time.Hour, Bound: time.Hour, Lateness: 24 * time.Hour}
	var p model.Pipeline
	departed, cancelled, bad := Read(&p, s)
	lines := func(name string, c model.PCollection[string]) {
		textio.Write(c, filepath.Join(folder, name), textio.WriteOptions{}, model.Name("Write "+name))
	}
	lines("hours", transforms.Map(Hourly(departed, s), func(h report.Hour) string { return fmt.Sprint(h) }))
	lines("departed", transforms.Map(departed, func(f Flight) string { return fmt.Sprint(f.Scheduled, f.Origin, *f.Delay) }))
	lines("cancelled", transforms.Map(cancelled, func(f Flight) string { return fmt.Sprint(f.Scheduled, f.Origin) }))
	lines("bad", transforms.Map(bad, func(b csvio.BadRow) string { return fmt.Sprint(b) }))
	_, err := local.Run(context.Background(), &p, local.Options{
		Parallelism: 2, SourceBatch: 256, StateDir: filepath.Join(folder, "state"), CheckpointEvery: 10 * time.Millisecond,
		Restart: restart.None{}, // the test starts the next process itself
	})
	return err
}
