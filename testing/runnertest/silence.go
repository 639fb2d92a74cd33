package runnertest

import (
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A row's value is its time in seconds. The last watermark is 75, in whichever order the files end: it passes the limits
// of a and c, but not that of d. For DetectSilence it is the latest time, 80, which passes all three.
func lastWatermarkPrecedesTheEnd(t *trial) {
	dir := t.TempDir()
	for name, lines := range map[string]string{"1": "a=10\nb=10\nb=40\nb=80\n", "2": "c=20\n", "3": "d=28\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(lines), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	start := model.TimestampOf(time.Date(2024, 3, 1, 0, 0, 0, 0, time.UTC))
	parse := func(line string) row { return parseRows(line)[0] }
	read := func(name string) rows {
		return transforms.Map(textio.Read(t.p, filepath.Join(dir, "*"), textio.Options{
			EventTime:      func(line string) model.Timestamp { return start + second(parse(line).Value) },
			OutOfOrderness: 5 * time.Second,
		}, model.Name(name)), parse)
	}

	const limit = 50 * time.Second
	alerts := func(beats rows) *store {
		return write(transforms.Map(transforms.DetectSilence(beats, limit), func(s model.KV[string, transforms.Silence]) row {
			return model.KVOf(s.Key, int(s.Value.Until.Sub(start).Seconds()))
		}))
	}
	beats := read("Beats")
	direct := alerts(beats)
	shuffled := alerts(transforms.Reshuffle(beats))
	online := write(transforms.ExpiringTable(read("Rows"), limit))
	t.run()
	t.wantRows(direct, "a=60 c=70 d=78")
	t.wantRows(shuffled, "a=60 c=70 d=78")
	t.wantRows(online, "b=80 d=28")
}
