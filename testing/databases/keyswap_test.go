package databases_test

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type locker = model.KV[int, int] // the locker's number and its owner's number

// keep applies the changes to the table "lockers" by key, as docs/connectors/databases.md shows.
func keep(ctx context.Context, tx *sql.Tx, changes []transforms.Change[locker]) error {
	for _, c := range changes {
		var err error
		if c.Kind == transforms.Delete {
			_, err = tx.ExecContext(ctx, `DELETE FROM lockers WHERE locker = $1`, c.Old.Key)
		} else {
			_, err = tx.ExecContext(ctx, `INSERT INTO lockers (locker, owner) VALUES ($1, $2) ON CONFLICT (locker) DO UPDATE SET owner = excluded.owner`, c.New.Key, c.New.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// The pipeline's table is keyed by owner, but the database table is keyed by locker, so a row can take over another
// row's primary key.
func TestRowsThatSwapKeysAreAllWritten(t *testing.T) {
	const n = 2000
	for name, moves := range map[string]func(owner int) [][2]int{ // each move is an owner and a locker; locker 0 means no locker
		"new rows take over released keys": func(owner int) [][2]int { return [][2]int{{owner, 0}, {n + owner, owner}} },
		"every key shifts by one":          func(owner int) [][2]int { return [][2]int{{owner, owner + 1}} },
	} {
		t.Run(name, func(t *testing.T) {
			everyDatabase(t, func(t *testing.T, db *sql.DB) {
				do(t, db, `CREATE TABLE lockers (locker INT PRIMARY KEY, owner INT)`)
				var all [][2]int
				for owner := 1; owner <= n; owner++ {
					all = append(all, [2]int{owner, owner})
				}
				for owner := 1; owner <= n; owner++ {
					all = append(all, moves(owner)...)
				}
				has := map[int]int{}
				var numbers []int
				for i, m := range all {
					has[m[0]], numbers = m[1], append(numbers, i)
				}
				var want []string
				for owner, locker := range has {
					if locker != 0 {
						want = append(want, fmt.Sprint(locker, " ", owner))
					}
				}

				var p model.Pipeline
				inOrder := transforms.WithTimestamps(transforms.Create(&p, numbers...), func(i int) model.Timestamp { return model.Timestamp(0).Add(time.Duration(i) * time.Second) })
				owners := transforms.Table(transforms.Map(inOrder, func(i int) locker { return model.KVOf(all[i][0], all[i][1]) }))
				taken := transforms.Filter(owners, func(o locker) bool { return o.Value != 0 })
				lockers := transforms.Map(taken, func(o locker) locker { return model.KVOf(o.Value, o.Key) })
				sqlio.Write(transforms.Changes(lockers), db, "lockers", keep, sqlio.WriteOptions{})
				if _, err := (direct.Runner{Parallelism: 4}).Run(t.Context(), &p); err != nil {
					t.Fatal(err)
				}
				got, err := texts(db, `SELECT locker || ' ' || owner FROM lockers`)
				if err != nil {
					t.Fatal(err)
				}
				slices.Sort(got)
				slices.Sort(want)
				if !slices.Equal(got, want) {
					t.Errorf("%d rows, want %d, or they differ", len(got), len(want))
				}
			})
		})
	}
}
