package examples_test

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"os"
	"regexp"
	"testing"
)

// alertLine matches the log line of a data warning or an outage.
var alertLine = regexp.MustCompile(`.* (code=|finding=server-unavailable).*`)

// TestMain fails if an example raises an alert. Examples have no *testing.T, and their jobs use the default logger.
func TestMain(m *testing.M) {
	var logged bytes.Buffer
	log.SetOutput(io.MultiWriter(&logged, os.Stderr))
	code := m.Run()
	log.SetOutput(os.Stderr)
	if line := alertLine.Find(logged.Bytes()); line != nil {
		fmt.Fprintf(os.Stderr, "an example has logged %s\n", line)
		code = 1
	}
	os.Exit(code)
}
