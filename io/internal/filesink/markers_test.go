package filesink

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/model/sink"
)

// The committables and the receipt are samples of the stored formats.
func TestOnlyTheLastLaneMarksAPartition(t *testing.T) {
	dir := t.TempDir()
	for lane := range laneCount {
		for range 2 { // a new process repeats the commit
			s := New[string](&Files{Path: dir + "/out"}, nil).By(folders.By[string]{{Time: "2006", Marker: "_SUCCESS"}})
			data := fmt.Appendf(nil, `{"v":2,"ends":[{"partition":"2024/","lane":%d,"rows":%t}]}`, lane, lane == 0)
			if err := s.Commit(t.Context(), []sink.Committable{{Data: data}}); err != nil {
				t.Fatal(err)
			}
			isLast := lane == 30
			if _, err := os.Stat(dir + "/2024/_SUCCESS"); (err == nil) != isLast {
				t.Fatalf("the marker after lane %d: %v", lane, err)
			}
			if _, err := os.Stat(dir + "/.out.ended-ea2b597da354448d63e41fc2-0-true"); (err == nil) == isLast {
				t.Fatalf("the first receipt after lane %d: %v", lane, err)
			}
		}
	}
	if left, _ := filepath.Glob(dir + "/.*"); left != nil {
		t.Errorf("receipts remain: %q", left)
	}
}

func TestAPeriodEndsAfterTheLastTimeWithItsName(t *testing.T) {
	for _, name := range []string{"America/New_York", "America/Havana", "America/Santiago", "Australia/Lord_Howe"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, layout := range []string{"2006-01", time.DateOnly, "2006-01-02T15"} {
			m := marking{fields: calendarFieldsOf(layout)}
			ends := map[string]time.Time{}
			for end := time.Date(2025, 1, 1, 0, 0, 0, 0, zone); end.Year() > 2023; end = end.Add(-30 * time.Minute) {
				at := end.Add(-time.Second)
				dir := at.Format(layout)
				if ends[dir].IsZero() {
					ends[dir] = end
				}
				if got := m.periodEnd(at).Time(); !got.Equal(ends[dir]) {
					t.Fatalf("%s in %s ends at %v, want %v", dir, name, got, ends[dir])
				}
			}
		}
	}
}
