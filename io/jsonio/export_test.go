package jsonio

import (
	"context"
	"reflect"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/model"
)

// Rows returns the rows that Source would read, up to the first error. It instantiates little generic code per row
// type, which shortens the compilation of tests with many types.
func Rows[T any](pattern string, opts Options[T]) ([]T, error) {
	var rows []T
	err := appendRows(&rows, readPlanOf(pattern, &opts))
	return rows, err
}

func appendRows(to any, p *readPlan) error {
	rows := reflect.ValueOf(to).Elem()
	_, err := readtest.TryReadAll(filesource.New(p.files, func(ctx context.Context, in *filesource.Input) (filesource.Decoder[any], error) {
		row := reflect.New(rows.Type().Elem())
		d, err := p.newDecoder(ctx, in, row.Interface())
		return func(int, func(*any, model.Timestamp)) error {
			row.Elem().SetZero()
			err := d.next()
			if err == nil {
				rows.Set(reflect.Append(rows, row.Elem()))
			}
			return err
		}, err
	}), 1)
	return err
}
