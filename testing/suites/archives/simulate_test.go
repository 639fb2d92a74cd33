package archives

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/archivejob"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func streamOf(in *archivejob.Input, p *model.Pipeline, repeats int) model.PCollection[string] {
	var s simulate.Stream[string]
	for n, name := range in.Names {
		for range repeats {
			s.Events = append(s.Events, simulate.At(archivejob.Minute(n), name))
		}
	}
	return transforms.Read(p, s)
}

func TestSimulatedCrashesMakeNoLineLostRepeatedOrLate(t *testing.T) {
	in := archivejob.NewInput(t, 20, 11, 0, 3, 30, 7)
	simulate.Run(t, func(p *model.Pipeline) {
		lines := transforms.Window(archivejob.Read(streamOf(in, p, 3)), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
		simulate.Output(transforms.Count(lines))
	}, simulate.Seeds(thorough.Size(20, 100)))
}

// The output is on the real disk, so each seed needs its own simulation and directory.
func TestSimulatedCrashesNeverMarkEarly(t *testing.T) {
	in := archivejob.NewInput(t, 8, 5, 2, 9)
	for seed := range thorough.Size(3, 20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			const faultFreeJobs = 2
			var out string
			jobs := 0
			version := func(lateness time.Duration) func(*model.Pipeline) {
				return func(p *model.Pipeline) {
					if jobs <= faultFreeJobs {
						out = t.TempDir()
					}
					jobs++
					in.CheckMarked(t, out)
					lines := transforms.Filter(archivejob.Read(streamOf(in, p, 1)), func(string) bool {
						in.CheckMarked(t, out)
						return true
					})
					simulate.Output(lines)
					strategy := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: lateness, Panes: model.Discarding}
					archivejob.Write(transforms.Window(lines, strategy), out, textio.WriteOptions{Shards: seed % 3})
				}
			}
			simulate.Run(t, version(0), simulate.Upgrade(version(time.Minute)), simulate.From(uint64(seed)), simulate.Seeds(1))
			in.CheckComplete(t, out)
		})
	}
}
