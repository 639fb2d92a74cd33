package icebergio_test

import (
	"bytes"
	"log"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestATruncatedTimeIsLoggedOnce(t *testing.T) {
	var logged bytes.Buffer
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))

	type row struct{ Fine, Round time.Time }
	r := row{time.Unix(1, 1), time.Unix(1, 1000)}
	start[row](newOptions(t)).commit(r, r)
	if got := logged.String(); strings.Count(got, "truncated to microseconds") != 1 || !strings.Contains(got, "Fine") {
		t.Errorf("the log has:\n%s", got)
	}
}
