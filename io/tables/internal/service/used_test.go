package service

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/internal/jsondecode"
)

// naiveRow converts every column with the general conversion.
func naiveRow(d *Decoder, message []byte) (_ value.Row, err error) {
	defer value.Catch(&err)
	object := value.View(jsondecode.Trim(message))
	members, err := d.Members(nil, object)
	if err != nil {
		return "", err
	}
	b := value.StartRow(nil, len(members))
	for i, c := range d.table.Columns {
		v, err := value.FromJSON(c.Type, members[i], d.table.Zone)
		if err != nil {
			return "", invalidColumn(c, err)
		}
		if v.Null && d.table.NotNull[i] {
			return "", d.missingValue(c, members[i] != "", object)
		}
		b = value.Set(b, 0, i, c.Type.Kind, value.Project(c.Type, v))
	}
	return value.Row(b), nil
}

func numeric(precision, scale int) value.Type {
	return value.Type{Kind: value.Numeric, Precision: precision, Scale: scale}
}

var (
	jsonNumbers = strings.Fields(`0 -0 -0.00 7 -12 1.0 1.5 1.005 0.99 0.995 99999999.99 99999999.995 100000000 32767 32768 -32768 2147483648
		999999999999999999 9223372036854775807 9223372036854775808 -9223372036854775808 18446744073709551617 1e3 1E39 1e400 1e-400
		99999999999999999999999999999999999999 999999999999999999999999999999999999999 "12" "1.5" "NaN" "" "\u0031"`)
	jsonTimes = []string{
		`"2024-02-29"`, `"2023-02-29"`, `"0000-01-01"`, `"2024-02-29 01:02:03"`, `"2024-02-29T01:02:03.45"`, `"2024-02-29T01:02:03Z"`, `"2024-02-29T01:02:03.Z"`,
		`"2024-02-29 01:02:03+00"`, `"2024-02-29 01:02:03Z+00"`, `"2024-02-29T01:02:03+05:30"`, `"2024-02-29 24:00:00"`, `"2024-02-29 23:59:60"`,
		`"2024-02-29 01:02:03.1234567"`, `"9999-12-31 23:59:59.999999"`, `"2024\/02\/29"`, `"1 day"`, `"09:05:00"`,
	}
	jsonTexts = []string{
		`""`, `"abc"`, `"ab "`, `"abcd"`, `"äöü"`, `"a\n"`, `"\ud800\u0000"`, `"null"`, `"\\x0aff"`, `"\\x0"`, `1234`, `true`, `{"a": 1}`,
		`"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`, `"A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"`,
	}
	jsonOthers = []string{`true`, `false`, `"yes"`, `1`, `[]`, `[1, null]`, `["x"]`, `{}`, `{"A": 1, "b": 2}`, `{"a": "x"}`}
)

// samples has groups of types, with JSON values that are valid for some of them.
var samples = []struct {
	types   []value.Type
	members []string
}{
	{[]value.Type{value.SmallInt.Type(), value.Int.Type(), value.BigInt.Type(), value.Real.Type(), value.Double.Type()}, jsonNumbers},
	{[]value.Type{numeric(0, 0), numeric(10, 2), numeric(2, 2), numeric(18, 0), numeric(38, 10)}, jsonNumbers},
	{[]value.Type{value.Date.Type(), value.Timestamp.Type(), value.TimestampTZ.Type(), value.Interval.Type(), value.TimeOfDay.Type()}, jsonTimes},
	{[]value.Type{value.Text.Type(), {Kind: value.Text, Precision: 3}, {Kind: value.Text, Subtype: value.Char, Precision: 3}}, jsonTexts},
	{[]value.Type{value.UUID.Type(), value.Bytea.Type(), value.Enum.Type()}, jsonTexts},
	{[]value.Type{value.Bool.Type(), value.JSON.Type(), value.ArrayOf(value.Int.Type())}, jsonOthers},
	{[]value.Type{{Kind: value.Struct, Fields: []value.Field{{Name: "a", Type: value.Int.Type()}}}}, jsonOthers},
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }

// randomTable returns some columns, and the function that generates a message for them.
func randomTable(r *rand.Rand) (columns []value.Field, message func() []byte) {
	var choices [][]string
	for i := range 1 + r.IntN(3) {
		s := pick(r, samples)
		columns = append(columns, value.Field{Name: fmt.Sprint("c", i), Type: pick(r, s.types)})
		choices = append(choices, s.members)
	}
	return columns, func() []byte {
		var members []string
		for _, i := range r.Perm(len(columns)) {
			member := []byte(pick(r, choices[i]))
			switch r.IntN(12) {
			case 0:
				continue
			case 1:
				member = []byte("null")
			case 2:
				member = []byte(pick(r, pick(r, samples).members))
			case 3:
				member[r.IntN(len(member))] = pick(r, []byte("0123456789-.:eTZ \\\xff"))
			}
			members = append(members, fmt.Sprintf(`"c%d":%s`, i, member))
		}
		return []byte("{" + strings.Join(members, ",") + "}")
	}
}

// checkSubsets compares the decoder with naiveRow for each subset of used columns, and reports whether the message is valid.
func checkSubsets(t *testing.T, columns []value.Field, notNull uint8, message []byte) (isValid bool) {
	t.Helper()
	table := tableOf(columns...)
	table.Zone = time.FixedZone("", 3600)
	for i := range columns {
		table.NotNull[i] = notNull>>i&1 == 1
	}
	d := NewDecoder(table)
	decode := func() (_ value.Row, err error) {
		defer value.Catch(&err)
		return d.Decode(message)
	}

	// Whole rows are stored, so their bytes must be equal.
	want, wantErr := naiveRow(d, message)
	got, err := decode()
	if got != want || fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("columns %v, message %q:\ngot  %q, %v\nwant %q, %v", columns, message, string(got), err, string(want), wantErr)
	}

	// The first call has ended the search for misspelled columns, because no column was used.
	d.OmitsUnused = true
	for subset := range 1 << len(columns) {
		for i := range columns {
			table.Used[i] = subset>>i&1 == 1
		}
		got, err := decode()
		if fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("columns %v, used %v, message %q: got %v, want %v", columns, table.Used, message, err, wantErr)
		}
		for i, isUsed := range table.Used {
			if err == nil && (isUsed && got.Get(i) != want.Get(i) || !isUsed && got.Cells()[i] != "unused") {
				t.Fatalf("columns %v, used %v, message %q: got %v, want %v", columns, table.Used, message, got, want)
			}
		}
	}
	return wantErr == nil
}

func TestUnusedColumnsChangeNoErrorAndNoUsedValue(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	cases := thorough.Size(4000, 20_000)
	valid := 0
	for range cases {
		columns, message := randomTable(r)
		if checkSubsets(t, columns, uint8(r.Uint32()&r.Uint32()), message()) {
			valid++
		}
	}
	if valid < cases/5 {
		t.Errorf("only %d messages are valid", valid)
	}
}

func FuzzUsedColumnsAgreeWithWholeRows(f *testing.F) {
	for seed := range uint64(50) {
		_, message := randomTable(rand.New(rand.NewPCG(seed, 0)))
		f.Add(seed, uint8(0), message())
	}
	f.Fuzz(func(t *testing.T, seed uint64, notNull uint8, message []byte) {
		columns, _ := randomTable(rand.New(rand.NewPCG(seed, 0)))
		checkSubsets(t, columns, notNull, message)
	})
}
