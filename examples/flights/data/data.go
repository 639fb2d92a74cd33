// Package data embeds a compressed table of the 336,776 flights from New York in 2013, including cancelled ones,
// along with airport weather and airline names.
//
// The flight columns are scheduled (RFC 3339, UTC), origin, dest, carrier, flight and delay. The delay is in
// minutes; it is negative for an early departure and empty for a cancelled flight. Rows are in order of actual
// departure, with cancelled flights last. The README documents the other tables' columns, and the origin and
// preparation of all tables.
package data

import (
	"bufio"
	"bytes"
	"compress/gzip"
	_ "embed" // for the tables
	"io"
	"os"
)

//go:embed flights.csv.gz
var compressed []byte

//go:embed weather.csv.gz
var weather []byte

//go:embed airlines.csv
var airlines []byte

// Compressed returns a copy of the gzip-compressed flights table.
func Compressed() []byte { return bytes.Clone(compressed) }

// Weather returns a copy of the gzip-compressed weather table.
func Weather() []byte { return bytes.Clone(weather) }

// Airlines returns a copy of the uncompressed airlines table.
func Airlines() []byte { return bytes.Clone(airlines) }

// Open opens the named table, decompressing it if it is a gzip file. If name is empty, it opens the embedded flights
// table.
func Open(name string) (io.ReadCloser, error) {
	if name == "" {
		return gzip.NewReader(bytes.NewReader(compressed))
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	br := bufio.NewReader(f)
	if magic, _ := br.Peek(2); !bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		return readCloser{br, f}, nil
	}
	zr, err := gzip.NewReader(br)
	if err != nil {
		f.Close()
		return nil, err
	}
	return readCloser{zr, f}, nil
}

// readCloser reads from its Reader, and closes its Closer.
type readCloser struct {
	io.Reader
	io.Closer
}
