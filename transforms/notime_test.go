package transforms_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Elements from Create have no event time, like the lines of a file read without the EventTime option. Time-based
// windows would assign all of them to the minimum timestamp.
func TestWindowsByTimeRefuseElementsWithoutEventTime(t *testing.T) {
	for name, windows := range map[string]model.WindowFn{
		"fixed":    windowing.Fixed{Size: time.Minute},
		"sliding":  windowing.Sliding{Size: time.Hour, Every: time.Minute},
		"sessions": windowing.Sessions{Gap: time.Minute},
		"days":     windowing.Days{Zone: time.UTC},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			words := transforms.Window(transforms.Create(&p, "a"), model.WindowingStrategy{Windows: windows})
			streamtest.Capture(transforms.Count(words))
			streamtest.WantError(t, &p, "the element has no event time")
		})
	}
}
