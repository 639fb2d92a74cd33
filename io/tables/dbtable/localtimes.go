package dbtable

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// A localClock converts the instants of one column to local times. It is safe for concurrent use.
type localClock struct {
	zone        *time.Location
	onAmbiguous func()
}

// newLocalClock returns a clock that warns of its first ambiguous time, unless the database's column stores instants. A
// declared type does not show that, so the clock then lists the columns.
func newLocalClock(ctx context.Context, zone *time.Location, table, column string, list func(context.Context) ([]service.ServerColumn, error)) localClock {
	storesInstants := func(c service.ServerColumn) bool {
		return columnname.Fold(c.Name) == columnname.Fold(column) && service.PostgresType(c.Type).Kind == value.TimestampTZ
	}
	return localClock{zone, sync.OnceFunc(func() {
		if columns, err := list(ctx); err == nil && slices.ContainsFunc(columns, storesInstants) {
			return
		}
		warncode.ValueChanged.Report(ctx, table, column).Warn("a local time occurs twice because clocks are set back, so a column without an offset stores two instants as one value",
			"table", table, "column", column, "zone", zone.String(), "to do", "use a column with a time zone, or SET timezone = 'UTC' before the table")
	})}
}

func (c localClock) timeOf(unixMicros int64) time.Time {
	t := time.UnixMicro(unixMicros).In(c.zone)
	if isAmbiguous(t) {
		c.onAmbiguous()
	}
	return t
}

// isAmbiguous reports whether another instant has the same local time as t.
func isAmbiguous(t time.Time) bool {
	offset := offsetOf(t)
	for _, distance := range [...]time.Duration{-24 * time.Hour, 24 * time.Hour} {
		other := offsetOf(t.Add(distance))
		if other != offset && offsetOf(t.Add(offset-other)) == other {
			return true
		}
	}
	return false
}

func offsetOf(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}
