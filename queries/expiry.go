package queries

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// ExpireAfter is an option of [Publish] for windowed results: a row disappears once the watermark is d past the end of its
// window. With an early trigger, ExpireAfter(0) shows only the windows in progress. With fixed windows and the default
// trigger, ExpireAfter(size) shows only the last complete window.
//
// For sliding windows, d defaults to the slide interval (Sliding.Every). With other kinds of windows, rows do not
// expire by default.
func ExpireAfter(d time.Duration) model.Option { return model.Requesting(expiryRequest{d}) }

type expiryRequest struct{ after time.Duration }

// Refuse implements [model.Request]. It returns the construction error for passing ExpireAfter to a transform other
// than Publish.
func (expiryRequest) Refuse(*model.Pipeline) error {
	return errors.New("queries.ExpireAfter is an option of queries.Publish only")
}

// setExpiry configures the expiry of the rows of c.
func setExpiry(table *engine.QueryableTableInfo, c *model.Collection, requests []expiryRequest) error {
	windows := c.Windowing.Strategy.Windows
	if sliding, ok := windows.(windowing.Sliding); ok {
		// One slide interval after a window ends, the next window has fired. A key without a newer result had no elements
		// in that next window, so its row can expire.
		table.Expires, table.ExpiresAfter = true, sliding.Every
	}
	for _, r := range requests {
		switch {
		case r.after < 0:
			return fmt.Errorf("ExpireAfter is %v; it must not be negative", r.after)
		case windows == nil || windows == windowing.Global{}:
			return errors.New("ExpireAfter counts from the end of a window, but the input is in the global window; publish a transforms.ExpiringTable instead")
		}
		table.Expires, table.ExpiresAfter = true, r.after
	}
	return nil
}
