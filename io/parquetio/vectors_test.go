package parquetio

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/records"
)

// readAsCells returns the values of a top-level column. It reads them as vectors of n rows or, if n is 0, one by one
// through the page decoder of parquet-go.
func readAsCells(stored []byte, column, n int) (cells []records.Cell, err error) {
	_, p := readPlanOf(reflect.TypeFor[records.Cell](), "", false, Options[any]{MaxPageBytes: 1 << 20})
	f := &boundFile{plan: p, columnBinder: columnBinder{columnByField: map[*typeShape]*schemaNode{}, limits: p.limits}}
	f.file, err = openFile(bytes.NewReader(stored), int64(len(stored)), p.readBytes, &p.lastFooter)
	if err != nil {
		return nil, err
	}
	if column >= len(f.root.children) {
		return nil, os.ErrNotExist
	}
	node := f.root.children[column]
	vectors := vectorReader{binder: &f.columnBinder}
	var single boundField
	if n == 0 {
		single, err = f.bindCell(node)
	} else {
		err = vectors.add(node)
	}
	if err == nil {
		err = f.prepareColumns()
	}

	for group := 0; err == nil && group+1 < len(f.firstRows); group++ {
		end := int(f.firstRows[group+1])
		err = f.seekToRow(group, f.firstRows[group])
		for err == nil && len(cells) < end {
			if n == 0 {
				cells = append(cells, records.Cell{})
				err = single.readInto(unsafe.Add(unsafe.Pointer(&cells[len(cells)-1]), single.offset))
				continue
			}
			var read int
			read, err = vectors.read(min(n, end-len(cells)))
			for row := range read {
				cells = append(cells, cellOf(node, &vectors.vectors[0], row))
			}
		}
	}
	for i := range cells {
		if cells[i].Null {
			cells[i].S = ""
		} else if cells[i].S != "" {
			cells[i].N = 0
		}
	}
	return cells, err
}

func cellOf(n *schemaNode, v *records.Vector, row int) records.Cell {
	switch {
	case v.Nulls != nil && v.Nulls[row]:
		return records.Cell{Null: true}
	case v.Words == nil:
		return records.Cell{S: v.Texts[row]}
	case columnOf(n, false).Kind == records.BigDecimal:
		decimal := parquet.Int64Value(v.Words[row])
		return records.Cell{S: (&schemaNode{physical: format.Int64, scale: n.scale}).decimalText(&decimal)}
	}
	return records.Cell{N: v.Words[row]}
}

// encodedFiles returns the files of other programs, and files with each encoding, codec and page version.
func encodedFiles(t *testing.T) map[string][]byte {
	files := map[string][]byte{}
	paths, _ := filepath.Glob("testdata/*.parquet")
	for _, path := range paths {
		stored, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files[path] = stored
	}

	type row struct {
		Plain   *int32   `parquet:"plain"`
		Delta   int64    `parquet:"delta,delta"`
		Split   float64  `parquet:"split,split"`
		Indexed *int64   `parquet:"indexed,dict"`
		Flag    *bool    `parquet:"flag"`
		Lengths *string  `parquet:"lengths"`
		Prefix  string   `parquet:"prefix,delta"`
		Text    string   `parquet:"text,plain"`
		Name    *string  `parquet:"name,dict"`
		Wide    [12]byte `parquet:"wide,decimal(2:28)"`
	}
	random := rand.New(rand.NewPCG(1, 1))
	rows := make([]row, 500)
	for i := range rows {
		text := fmt.Sprint(random.IntN(1 + i))
		rows[i] = row{Delta: random.Int64(), Split: random.Float64(), Prefix: text, Text: text[1:]}
		rows[i].Wide[11-i%50/49*10] = byte(i)
		if i < 200 || i > 300 && random.IntN(3) > 0 {
			rows[i].Plain = new(random.Int32())
			rows[i].Indexed = new(random.Int64N(int64(1 + i/20)))
			rows[i].Flag = new(i%7 == 0)
			rows[i].Lengths = &text
			rows[i].Name = &text
		}
	}
	for i, codec := range append(boundedCodecs[:5:5], &parquet.Uncompressed) {
		var file bytes.Buffer
		err := parquet.Write(&file, rows, parquet.Compression(codec), parquet.DataPageVersion(1+i%2), parquet.PageBufferSize(700), parquet.MaxRowsPerRowGroup(350))
		if err != nil {
			t.Fatal(err)
		}
		files[codec.String()] = file.Bytes()
	}
	return files
}

func TestVectorsEqualSingleValues(t *testing.T) {
	for name, stored := range encodedFiles(t) {
		for column := 0; ; column++ {
			want, wantErr := readAsCells(stored, column, 0)
			if wantErr == os.ErrNotExist {
				break
			}
			for _, n := range []int{1, 13, 2048} {
				got, err := readAsCells(stored, column, n)
				if (err == nil) != (wantErr == nil) || err == nil && !slices.Equal(got, want) {
					t.Errorf("%s, column %d, by %d: got %.5v and %v, want %.5v and %v", name, column, n, got, err, want, wantErr)
				}
			}
		}
	}
}

// The files of other programs have no checksums, so most corrupt bytes reach the decoders.
func TestCorruptPagesNeverCrashAVectorReader(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, name := range []string{"kinds-arrow", "kinds-duckdb", "kinds-v2", "kinds-int96"} {
		stored, err := os.ReadFile("testdata/" + name + ".parquet")
		if err != nil {
			t.Fatal(err)
		}
		file, err := parquet.OpenFile(bytes.NewReader(stored), int64(len(stored)))
		if err != nil {
			t.Fatal(err)
		}
		for column, field := range file.Root().Columns() {
			if !field.Leaf() {
				continue
			}
			chunk := chunkByteRange(&file.Metadata().RowGroups[0].Columns[field.Index()])
			for range 20 {
				corrupt := bytes.Clone(stored)
				corrupt[chunk.from+random.Int64N(chunk.to-chunk.from)] ^= 1 << random.IntN(8)
				_, _ = readAsCells(corrupt, column, 13)
			}
		}
	}
}
