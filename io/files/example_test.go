package files_test

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
)

// A new file comes each ten minutes, with the lines of that time.
func logs(p *model.Pipeline, timeOf func(line string) model.Timestamp) model.PCollection[string] {
	return textio.Read(p, "incoming/*.log*", textio.Options{
		EventTime: timeOf,
		Follow:    &files.Follow{Delay: 15 * time.Minute},
	})
}

func ExampleFollow() {
	var p model.Pipeline
	lines := logs(&p, func(line string) model.Timestamp {
		at, err := time.Parse(time.RFC3339, line[:min(len(line), len("2024-01-31T12:00:00Z"))])
		if err != nil {
			return model.NoTimestamp
		}
		return model.TimestampOf(at)
	})
	fmt.Println("it ends:", lines.Bounded())
	// Output: it ends: false
}
