package distributed

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/archivejob"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

func TestNamedFilesReachMarkedPartitions(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	small := archivejob.NewInput(t, 3000, 50, 2)
	large := archivejob.NewInput(t, 2, 2, 140_000) // more than one chunk
	for seed := range thorough.Size(2, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			in := small
			if seed/2 == 1 {
				in = large
			}
			out := t.TempDir()
			var p model.Pipeline
			var names model.PCollection[string]
			var until func() bool
			if seed%2 == 0 {
				names = transforms.Create(&p, in.Names...)
			} else {
				ticks := source.Sequence{Unbounded: true, Count: 1, Per: time.Second}
				minutes := source.WithEventTime(ticks, func(n int64) model.Timestamp { return archivejob.Minute(int(n)) }, source.Monotonic())
				first := transforms.Filter(transforms.Read(&p, minutes), func(n int64) bool { return int(n) < len(in.Names) })
				names = transforms.Map(first, func(n int64) string { return in.Names[n] })
				until = func() bool { return in.CheckMarked(t, out) > len(in.Names) || t.Failed() }
			}
			archivejob.Write(archivejob.Read(names), out, textio.WriteOptions{Shards: seed % 3})
			if _, err := (story{}).byLuck(t, &p, uint64(seed), until); err != nil {
				t.Fatal(err)
			}
			in.CheckComplete(t, out)
		})
	}
}
