package jsondecode

import (
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/io/internal/timetext"
)

// LikelierLayout returns the layout with a larger unit in which a Unix time is recent, or "". The time t is the result of
// reading the number with the given layout.
func LikelierLayout(layout string, number float64, t time.Time) string {
	// A date such as a birthday is midnight in some zone, which a number in the wrong unit rarely is.
	if t.Truncate(15 * time.Minute).Equal(t) {
		return ""
	}
	return timetext.LikelierLayout(layout, number)
}

// checkUnit returns an error if text, which layout has parsed as t, is a Unix time in a larger unit.
func checkUnit(layout string, text []byte, t time.Time) error {
	const february1970 = 31 * 24 * 60 * 60
	if t.Unix() >= february1970 {
		return nil
	}
	number, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		return nil
	}
	likelier := LikelierLayout(layout, number, t)
	if likelier == "" {
		return nil
	}
	return fmt.Errorf("%s is in January 1970 with the layout %q, but recent in a larger unit; use the layout %q, or an integer field if 1970 is right", text, layout, likelier)
}
