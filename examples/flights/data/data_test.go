package data

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/csv"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The checksums and row counts stated in the README.
const (
	packedSum = "6200316b1fcc74ef52df7b716d6b0a289be6393502b615ad029cb33aafe3ceae"
	plainSum  = "a6e4664ed2c780f86f7c375dcbe565631b1769442856cd7ab48414feb415bb18"
	departed  = 328521
	cancelled = 8255

	weatherPackedSum = "506d379410498847a38e80e4229db1e845202e16323aa38aae8681ac6613ce2d"
	weatherPlainSum  = "bf40933ce33afd62796f835549f2495cdae3aea60f09acb3bf4758df4a927969"
	airlinesSum      = "162551bd3401a12d63db3d92b7e66af3017d2e40d55919d6a678489323c10609"
)

func hexSum(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// readTableText returns the contents of the named table, or of the embedded table if name is empty.
func readTableText(t *testing.T, name string) []byte {
	t.Helper()
	r, err := Open(name)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestSums(t *testing.T) {
	plain := readTableText(t, "")
	if got := hexSum(Compressed()); got != packedSum {
		t.Errorf("flights.csv.gz has SHA-256 %s, want %s", got, packedSum)
	}
	if got := hexSum(plain); got != plainSum {
		t.Errorf("its text has SHA-256 %s, want %s", got, plainSum)
	}
	if got := hexSum(Weather()); got != weatherPackedSum {
		t.Errorf("weather.csv.gz has SHA-256 %s, want %s", got, weatherPackedSum)
	}
	if got := hexSum(readTableText(t, "weather.csv.gz")); got != weatherPlainSum {
		t.Errorf("its text has SHA-256 %s, want %s", got, weatherPlainSum)
	}
	if got := hexSum(Airlines()); got != airlinesSum {
		t.Errorf("airlines.csv has SHA-256 %s, want %s", got, airlinesSum)
	}
	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, sum := range []string{packedSum, plainSum, weatherPackedSum, weatherPlainSum, airlinesSum} {
		if !bytes.Contains(readme, []byte(sum)) {
			t.Errorf("the README does not state %s", sum)
		}
	}
}

func TestGzipHeader(t *testing.T) {
	zr, err := gzip.NewReader(bytes.NewReader(Compressed()))
	if err != nil {
		t.Fatal(err)
	}
	if h := zr.Header; h.Name != "" || h.Comment != "" || !h.ModTime.IsZero() || len(h.Extra) != 0 {
		t.Errorf("the gzip header is not empty: %+v", h)
	}
}

func TestRows(t *testing.T) {
	cr := csv.NewReader(bytes.NewReader(readTableText(t, "")))
	rows, err := cr.ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	const header = "scheduled,origin,dest,carrier,flight,delay"
	if got := strings.Join(rows[0], ","); got != header {
		t.Fatalf("header %q, want %q", got, header)
	}
	// New York is five hours behind UTC at the turn of the year.
	first := time.Date(2013, 1, 1, 5, 0, 0, 0, time.UTC)
	end := time.Date(2014, 1, 1, 5, 0, 0, 0, time.UTC)
	var left, never int
	var last time.Time
	for i, row := range rows[1:] {
		at, err := time.Parse("2006-01-02T15:04:05Z", row[0])
		if err != nil || at.Before(first) || !at.Before(end) {
			t.Fatalf("row %d: scheduled at %s: %v", i+1, row[0], err)
		}
		if o := row[1]; o != "EWR" && o != "JFK" && o != "LGA" {
			t.Fatalf("row %d: left from %q", i+1, o)
		}
		if len(row[2]) != 3 || len(row[3]) != 2 || row[4] == "" {
			t.Fatalf("row %d: %q", i+1, row)
		}
		if row[5] == "" {
			never++
			continue
		}
		if never > 0 {
			t.Fatalf("row %d: departed flight follows a cancelled flight", i+1)
		}
		delay, err := strconv.Atoi(row[5])
		if err != nil {
			t.Fatalf("row %d: %v", i+1, err)
		}
		at = at.Add(time.Duration(delay) * time.Minute)
		if at.Before(last) {
			t.Fatalf("row %d: departed before the previous row", i+1)
		}
		last = at
		left++
	}
	if left != departed || never != cancelled {
		t.Errorf("%d departed and %d did not, want %d and %d", left, never, departed, cancelled)
	}
}

func TestOpenFile(t *testing.T) {
	plain := filepath.Join(t.TempDir(), "some.csv")
	if err := os.WriteFile(plain, []byte("scheduled\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := string(readTableText(t, plain)); got != "scheduled\n" {
		t.Errorf("a plain file reads as %q", got)
	}
	if got := hexSum(readTableText(t, "flights.csv.gz")); got != plainSum {
		t.Errorf("the compressed file has SHA-256 %s, want %s", got, plainSum)
	}
	if _, err := Open(filepath.Join(t.TempDir(), "none")); err == nil {
		t.Error("opening a missing file succeeded")
	}
}
