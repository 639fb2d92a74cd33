package filesink

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A facade is embedded in a [Sink]. It has the methods that runners call, and forwards them to [Files]. If Sink
// embedded Files directly, Go would compile each method of Files four times per element type.
type facade struct{ Files *Files }

func (f *facade) Validate() error {
	if f.Files.marking.name != "" {
		return fmt.Errorf("%s: a Marker needs transforms before the sink; use %[1]s.WriteBy instead of SinkBy", f.Files.Name)
	}
	return f.Files.Validate()
}

func (f *facade) String() string                      { return f.Files.String() }
func (f *facade) Target() string                      { return f.Files.Target() }
func (f *facade) Replaces() []string                  { return f.Files.Replaces() }
func (f *facade) Describe() string                    { return f.Files.Describe() }
func (f *facade) Shards() int                         { return f.Files.Shards() }
func (f *facade) Changelog() (sink.Changelog, string) { return f.Files.Changelog() }

// WindowedBy is called with the windowing of the sink's input while the pipeline is built. If the input has calendar
// windows, their time zone becomes the default zone for time-based directory names.
func (f *facade) WindowedBy(windows model.WindowFn) {
	f.Files.windowZone = nil
	if calendar, ok := windows.(interface{ TimeZone() *time.Location }); ok {
		f.Files.windowZone = calendar.TimeZone()
	}
}

func (f *facade) Commit(ctx context.Context, prepared []sink.Committable) error {
	return f.Files.Commit(ctx, prepared)
}

func (f *facade) Abort(ctx context.Context, prepared []sink.Committable) error {
	return f.Files.Abort(ctx, prepared)
}

func (f *facade) Sweep(ctx context.Context, owner string) (int, error) {
	return f.Files.Sweep(ctx, owner)
}
