package distributed

import (
	"log"
	"log/slog"
	"reflect"
)

// forwardProgramLog sends the records of the packages log and log/slog also to the portable runner, which discards the
// output of the workers that it starts.
func forwardProgramLog(to slog.Handler) {
	local := slog.Default().Handler()

	// The built-in handler writes through package log, which SetDefault redirects to the new handler. That would deadlock.
	if reflect.TypeOf(local).String() == "*slog.defaultHandler" {
		local = slog.NewTextHandler(log.Writer(), nil)
	}
	slog.SetDefault(slog.New(slog.NewMultiHandler(local, to)))
}
