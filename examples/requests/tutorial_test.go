package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestMain lets the test binary act as the example program, for tests that run it as a subprocess.
func TestMain(m *testing.M) {
	if os.Getenv("REQUESTS_MAIN") != "" {
		main()
	}
	os.Exit(m.Run())
}

// alertLine matches the log line of a data warning or an outage.
var alertLine = regexp.MustCompile(`.* (code=|finding=server-unavailable).*`)

// The tutorial states that the result for a minute is printed again when a late line arrives.
func TestTutorialCommandPrintsACorrectedMinute(t *testing.T) {
	root := filepath.Join("..", "..")
	tutorial, err := os.ReadFile(filepath.Join(root, "docs", "tutorial", "first-program.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, command, found := strings.Cut(string(tutorial), "    go run ./examples/requests ")
	if !found {
		t.Fatal("the tutorial does not run ./examples/requests")
	}
	command, _, _ = strings.Cut(command, "\n")
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, strings.Fields(command)...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), "REQUESTS_MAIN=1")
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil || alertLine.MatchString(log.String()) {
		t.Fatalf("got the error %v and the log\n%s", err, &log)
	}
	got := strings.Split(strings.TrimSpace(string(out)), "\n")
	for _, want := range []string{"[2024-02-29T12:30:00Z, 2024-02-29T12:31:00Z) 200: 3", "[2024-02-29T12:30:00Z, 2024-02-29T12:31:00Z) late 200: 4"} {
		if !slices.Contains(got, want) {
			t.Errorf("%s printed\n%s\nwant %q in it", command, out, want)
		}
	}
}
