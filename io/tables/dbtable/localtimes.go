package dbtable

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/transforms"
)

// A localTimeColumn is a timestamptz column that is written in local time. If the database's column has no offset, it
// stores two instants as one value when clocks are set back. It is safe for concurrent use.
type localTimeColumn struct {
	table, name string
	zone        *time.Location
	listColumns func(context.Context) ([]service.ServerColumn, error)
	// storesInstants is set once the database's column is known to have an offset, which a declared type does not show.
	storesInstants atomic.Bool
}

// localTimeColumns returns the columns whose values must be checked.
func localTimeColumns(t *script.Table, driverName string, list func(context.Context) ([]service.ServerColumn, error)) (columns []*localTimeColumn) {
	if t.Bool("allow_ambiguous_times") || t.Zone == time.UTC || strings.Contains(driverName, "sqlite") {
		return nil
	}
	for _, c := range t.Columns {
		if c.Type.Kind == value.TimestampTZ {
			columns = append(columns, &localTimeColumn{table: t.Name, name: c.Name, zone: t.Zone, listColumns: list})
		}
	}
	return columns
}

// check rejects a row whose instant the column cannot tell from another.
func (c *localTimeColumn) check(ctx context.Context, cells []cell) error {
	i := slices.IndexFunc(cells, func(x cell) bool { return x.Column == c.name })
	if i < 0 || c.storesInstants.Load() {
		return nil
	}
	v, err := value.ParseInput(value.TimestampTZ.Type(), cells[i].Text, time.UTC)
	local := time.UnixMicro(v.N).In(c.zone)
	if err != nil || !isAmbiguous(local) { // the database judges a text of another type
		return nil
	}

	columns, err := c.listColumns(ctx)
	if err != nil {
		return err
	}
	hasOffset := func(s service.ServerColumn) bool {
		return columnname.Fold(s.Name) == columnname.Fold(c.name) && service.PostgresType(s.Type).Kind == value.TimestampTZ
	}
	if slices.ContainsFunc(columns, hasOffset) {
		c.storesInstants.Store(true)
		return nil
	}
	return transforms.Permanent(fmt.Errorf("the local time %s occurs twice in %s because clocks are set back, and column %s has no offset to tell the two instants apart; "+
		"give the column a type with a time zone, or add allow_ambiguous_times = true to table %s", local.Format(time.DateTime), c.zone, c.name, c.table))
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
