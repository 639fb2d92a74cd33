package databases_test

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/ontime"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model/source"
)

func TestOrderedInputIsNeverLate(t *testing.T) {
	ontime.ForEachSeed(t, func(t *testing.T, seed uint64) {
		everyDialect(t, func(t *testing.T, db testDatabase) {
			db.exec(t, "CREATE TABLE events (id BIGINT PRIMARY KEY)")
			polled := db
			var obstacles []ontime.Obstacle
			if db.driver == "pgx" {
				address, err := url.Parse(db.dsn)
				check(t, err)
				link := ontime.NewLink(t, address.Host)
				address.Host = link.Address
				polled = connect(t, db.driver, address.String())
				obstacles = append(link.Obstacles(), openTransaction(t, db))
			}
			newSource := func() source.Source[item] {
				return sqlio.PollSource[item](polled.DB, sqlio.PollOptions{Table: "events", Column: "id", Every: 30 * time.Millisecond, Delay: 50 * time.Millisecond, PageRows: 7})
			}
			ontime.Check(t, seed, ontime.Backend{
				Read:      ontime.Reading(newSource, func(row item) int64 { return row.ID }),
				Append:    func(_ int, second int64) { db.exec(t, fmt.Sprintf("INSERT INTO events VALUES (%d)", second)) },
				Obstacles: obstacles,
			})
		})
	})
}

// openTransaction makes the source wait with the rows that other transactions commit.
func openTransaction(t *testing.T, db testDatabase) ontime.Obstacle {
	return ontime.Obstacle{Name: "an open transaction", Begin: func() func() {
		tx, err := db.BeginTx(t.Context(), nil)
		check(t, err)
		_, err = tx.Exec("INSERT INTO events VALUES (0)")
		check(t, err)
		return func() { check(t, tx.Rollback()) }
	}}
}
