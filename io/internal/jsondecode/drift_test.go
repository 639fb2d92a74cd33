package jsondecode

import (
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/io/internal/logtest"
)

func TestAMonitorReportsWrongUnitsAndFieldsThatDisappear(t *testing.T) {
	type row struct {
		At   time.Time
		A, B int
	}
	log := logtest.Capture(t)
	m := NewMessageDecoder(reflect.TypeFor[row](), "unixms", nil, 0).NewFieldMonitor("", false)
	observe := func(times int, records ...string) {
		for i := range times {
			m.observe(t.Context(), []byte(records[i%len(records)]))
		}
	}
	observe(2, `{"At":0,"A":1,"B":1}`, `{"At":1709294400,"A":1,"B":1}`)
	log.Want("use the layout unix")

	observe(maxFollowUps+1, `{"At":1709294400,"A":1}`, `{"At":1709294400,"B":1}`)
	log.Want("")
	if m.samplingMode.Load() != observeSample {
		t.Error("fields that alternate prevent sampling")
	}

	observe(3*unboundedReportThreshold, `{"At":1,"A":1}`)
	log.Want("field=B")
}
