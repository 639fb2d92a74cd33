package main

import (
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func TestAQueryOverAFileCallsTheFunction(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("trips.csv", []byte("name,km\nshort,1.609344\nlong,3.218688\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	code := sqlcommand.Run([]string{"-format", "csv", "SELECT name, miles(km) AS miles FROM 'trips.csv'"}, &out, &out, options...)
	if want := "name,miles\nshort,1\nlong,2\n"; code != 0 || out.String() != want {
		t.Errorf("exit code %d, output:\n%s\nwant:\n%s", code, &out, want)
	}
}
