package nexmark

import "math/bits"

// A Row is the hash of a result row. Start with Row(0) and add the columns in order:
//
//	nexmark.Row(0).Int(auction).Int(price).Text(channel)
//
// Hashing is included in the measurement, so it is kept to one multiplication per eight bytes.
type Row uint64

// Int adds an integer column.
func (r Row) Int(n int64) Row {
	return Row((bits.RotateLeft64(uint64(r), 29)^uint64(n))*0x9E3779B97F4A7C15 + 1)
}

// Text adds a string column.
func (r Row) Text(s string) Row {
	r = r.Int(int64(len(s)))
	for ; len(s) >= 8; s = s[8:] {
		r = r.Int(int64(s[0]) | int64(s[1])<<8 | int64(s[2])<<16 | int64(s[3])<<24 |
			int64(s[4])<<32 | int64(s[5])<<40 | int64(s[6])<<48 | int64(s[7])<<56)
	}
	var rest int64
	for i := range len(s) {
		rest |= int64(s[i]) << (8 * i)
	}
	return r.Int(rest)
}

// Add adds a row to the result the given number of times; a count of -1 retracts the row. Retractions cancel exactly,
// so the result of a query that updates a table depends only on the table's final rows.
func (r *Result) Add(row Row, times int64) {
	r.Count += times
	r.SumRows += int64(splitMix64(uint64(row))) * times
}
