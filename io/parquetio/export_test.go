package parquetio

import (
	"io"
	"reflect"
)

// Scan decodes the row groups that a source with these options would decode, and returns their row count. It lets tests
// observe reads and inject failures. It reads as from an object store.
func Scan(row reflect.Type, opts Options[any], from io.ReaderAt, size int64) (rows int, err error) {
	_, p := readPlanOf(row, "s3://bucket/*.parquet", false, opts)
	t, err := p.openAndBindFile("", from, size)
	if err != nil {
		return 0, err
	}
	for group, first := range t.firstRows[:len(t.firstRows)-1] {
		if outside, err := t.isOutsideTimeRange(group); err != nil {
			return rows, err
		} else if outside {
			continue
		}
		if err := t.seekToRow(group, first); err != nil {
			return rows, err
		}
		for range t.firstRows[group+1] - first {
			if err := t.readOne(reflect.New(row)); err != nil {
				return rows, err
			}
			rows++
		}
	}
	return rows, nil
}

func (t *boundFile) readOne(pointer reflect.Value) error {
	_, err := t.rows.read(stridedRows{first: pointer.UnsafePointer(), len: 1})
	return err
}

// ValidationError returns the validation error for reading rows of the given type, or for writing them if write is not nil.
func ValidationError(row reflect.Type, opts Options[any], write *WriteOptions) error {
	if write != nil {
		files, _ := planOutput(row, "out", *write)
		return files.Validate()
	}
	files, _ := readPlanOf(row, "in", opts.EventTime != nil, opts)
	return files.Validate()
}

// ReadFirstRows returns the first n rows of a file.
func ReadFirstRows(row reflect.Type, from io.ReaderAt, size int64, n int) (rows []reflect.Value, err error) {
	_, p := readPlanOf(row, "", false, Options[any]{})
	t, err := p.openAndBindFile("", from, size)
	if err == nil {
		err = t.seekToRow(0, 0)
	}
	for ; n > 0 && err == nil; n-- {
		v := reflect.New(row)
		rows, err = append(rows, v.Elem()), t.readOne(v)
	}
	return rows, err
}

// Encode encodes the value that row points to, and returns any error.
func Encode(row any) error {
	_, encode := planOutput(reflect.TypeOf(row).Elem(), "out", WriteOptions{})
	_, err := encode(nil, reflect.ValueOf(row).UnsafePointer(), 0)
	return err
}
