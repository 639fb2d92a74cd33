package csvio

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/io/internal/hive"
)

// A partitionFieldBinding fills a struct field from the name of a Hive partition directory. The value is parsed again
// for each row, so that rows share no pointers.
type partitionFieldBinding struct {
	text []byte // nil means null
	set  cellSetter
}

// bindPartitionFields binds the fields of row that have no column to the partition directories in path. It returns an
// error if a value does not fit its field, because that would affect every row of the file.
func (s *schema) bindPartitionFields(path string, columns []int, row reflect.Value) (cells []partitionFieldBinding, err error) {
	partitions := hive.PartitionsOf(path)
	for i, f := range s.fields {
		partition, ok := partitions.Find(f.name)
		if !ok || columns[i] >= 0 {
			continue
		}
		value, err := partition.Value()
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", path, f.path, err)
		}
		if value == "" && f.optional {
			continue
		}
		field := row.FieldByIndex(f.index)
		c := partitionFieldBinding{nilIfEmpty([]byte(value)), f.codec.newSetter(field)}
		if t := field.Type(); f.layout == "" && (t == timeType || t == reflect.PointerTo(timeType)) {
			if at, err := hive.ParseTime(value, cmp.Or(s.zone, time.UTC)); err == nil {
				c.text = at.AppendFormat(nil, time.RFC3339Nano)
			}
		}
		if err := c.set(c.text); err != nil {
			return nil, fmt.Errorf("%s: the partition directory %s does not fit %s: %w", path, partition.Directory, f.path, err)
		}
		cells = append(cells, c)
	}
	return cells, nil
}

// possiblePartitions returns the Hive partitions that the files might have, for validation before any file is listed.
// If the pattern can match partition directories, it assumes that every field has a partition. The actual partitions of
// each file are checked later.
func (s *schema) possiblePartitions(pattern string) (partitions hive.Partitions) {
	if u, ok := buckets.Parse(pattern); ok {
		pattern = u.Name
	}
	if hive.MayHavePartitions(pattern) {
		for _, f := range s.fields {
			partitions = append(partitions, hive.Partition{Name: f.name})
		}
	}
	return partitions
}
