package textio_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A log may begin with a comment, or contain only a comment. Like comments later in a file, these lines have no
// timestamp and get the stream's current event time.
func TestALineWithoutATimeGetsTheTimeOfTheStreamWhereverItIs(t *testing.T) {
	d := dir(t, map[string]string{
		"a.log": "# rotated\n",
		"b.log": "# today\n2024-02-29T12:00:10Z one\n# half\n2024-02-29T12:01:10Z two\n",
		"c.log": "2024-02-29T12:00:20Z three\n",
	})
	var p model.Pipeline
	lines := textio.Read(&p, d+"/*.log", textio.Options{EventTime: func(line string) model.Timestamp {
		at, err := time.Parse(time.RFC3339, line[:min(len(line), len("2024-02-29T12:00:10Z"))])
		if err != nil {
			return model.MinTimestamp
		}
		return model.TimestampOf(at)
	}})
	minutes := transforms.Window(lines, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	got := streamtest.Capture(transforms.CombineGlobally(transforms.Map(minutes, func(string) int { return 1 }), transforms.Sum))
	streamtest.Run(t, &p)
	noon := model.TimestampOf(time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC))
	first := model.Window{Start: noon, End: noon.Add(time.Minute)}
	second := model.Window{Start: first.End, End: first.End.Add(time.Minute)}
	got.WantPanes(t, streamtest.OnTime(first, 5), streamtest.OnTime(second, 1))
}
