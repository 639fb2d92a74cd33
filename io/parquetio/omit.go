package parquetio

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"reflect"
	"slices"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/hive"
)

// pyarrow and pandas cannot open a data set in which a partition directory and a column have the same name. Spark and
// Flink therefore omit partition columns from their files. In this package, a user function chooses the directory name,
// so a column is redundant only if every row's value equals the value in the directory name. That is known only at the
// end of the file. The column is therefore always written, which takes a few bytes if it is constant, and is removed
// from the footer if it is redundant.

// A partitionColumn is a column with the same name as a partition directory above its file.
type partitionColumn struct {
	name string
	// encodedValue is the column value that a reader would derive from the directory name, encoded as in encode.go. It is nil if
	// the name yields no valid value, or once a row with a different value has been written.
	encodedValue []byte
}

// SetDirectory implements [filesink.PartitionedBody]. It finds the columns that are named after partition directories.
func (b *fileWriter) SetDirectory(directory string) {
	for _, partition := range hive.PartitionsOf(directory) {
		for _, f := range b.layout.topLevelFields {
			if f.name != partition.Name || b.layout.keepPartitionColumns {
				continue
			}
			c, value := &partitionColumn{name: f.name}, reflect.New(f.typ).UnsafePointer()
			if fill, err := partitionFieldReader(f.typeShape, partition); err == nil && f.isScalar() && fill(value) == nil {
				if cell, err := f.encode(nil, value, 0); err == nil {
					c.encodedValue = cell
				}
			}
			b.partitionColumns[f.firstLeaf] = c
		}
	}
}

// redundantColumns returns, in descending order, the indexes of the leaf columns whose values can be recovered from the
// partition directory names. It fails if a column contradicts its directory.
func (b *fileWriter) redundantColumns() (leaves []int, err error) {
	for leaf, c := range slices.Backward(b.partitionColumns) {
		switch {
		case c == nil:
		case c.encodedValue == nil:
			return nil, fmt.Errorf("the column %s has other values than the partition directory of that name, so other readers would replace them or fail; "+
				"give the level another Name, or set KeepPartitionColumns to write both", c.name)
		case len(leaves) < len(b.partitionColumns)-1: // a file needs one column
			leaves = append(leaves, leaf)
		}
	}
	return leaves, nil
}

// closeWithFooter ends the file with an edited footer.
func (b *fileWriter) closeWithFooter(edit func(*format.FileMetaData)) error {
	if err := b.parquetWriter.Flush(); err != nil {
		return err
	}
	var tail bytes.Buffer
	file := b.out.Writer
	b.out.Writer = &tail
	if err := b.parquetWriter.Close(); err != nil {
		return err
	}
	end := tail.Len() - trailerBytes
	start := end - int(binary.LittleEndian.Uint32(tail.Bytes()[end:]))
	var m format.FileMetaData
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), tail.Bytes()[start:end], &m); err != nil {
		return err
	}
	edit(&m)
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), &m)
	if err != nil {
		return err
	}
	_, err = file.Write(slices.Concat(tail.Bytes()[:start], footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte(magic)))
	return err
}

// removeColumn removes a top-level leaf column, which changes the indexes of the later ones.
func removeColumn(m *format.FileMetaData, leaf int) {
	before := leaf
	element := slices.IndexFunc(m.Schema, func(e format.SchemaElement) bool {
		if e.Type.Valid {
			before--
		}
		return before < 0
	})
	m.Schema = slices.Delete(m.Schema, element, element+1)
	m.Schema[0].NumChildren.V--
	m.ColumnOrders = slices.Delete(m.ColumnOrders, leaf, leaf+1)
	for i := range m.RowGroups {
		group := &m.RowGroups[i]
		group.TotalByteSize -= group.Columns[leaf].MetaData.TotalUncompressedSize
		group.TotalCompressedSize -= group.Columns[leaf].MetaData.TotalCompressedSize
		group.Columns = slices.Delete(group.Columns, leaf, leaf+1)
		group.FileOffset = chunkByteRange(&group.Columns[0]).from
	}
}

// A switchableWriter lets closeWithFooter intercept the end of a file.
type switchableWriter struct{ io.Writer }
