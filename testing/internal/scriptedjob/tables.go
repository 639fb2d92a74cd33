package scriptedjob

import (
	"context"

	"github.com/millrace/millrace/runners"
)

// PublishedRows returns all rows of a published table of the latest process, in the order of their keys.
func (j *Job) PublishedRows(table string) (rows []runners.Row, err error) {
	err = j.bubble.do(func() error {
		q := runners.Query{Table: table, Limit: runners.MaxRows}
		for {
			page, err := j.process.querier.Query(context.Background(), q)
			rows = append(rows, page.Rows...)
			if err != nil || page.Next == nil {
				return err
			}
			q.From = page.NextKey
		}
	})
	return rows, err
}
