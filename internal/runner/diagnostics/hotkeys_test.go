package diagnostics_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestAHotKeyOfAMarkedSinkHasItsOwnRemedy(t *testing.T) {
	var p model.Pipeline
	days := folders.By[string]{{Time: time.DateOnly, Marker: "_SUCCESS"}}
	textio.WriteBy(transforms.Create(&p, "a"), t.TempDir()+"/out", days, strings.ToUpper, textio.WriteOptions{})

	var log strings.Builder
	warnings := diagnostics.NewWarningLogger(&p, slog.New(slog.NewTextHandler(&log, nil)))
	for _, n := range p.Nodes() {
		if n.Class == model.Exchange {
			warnings.WarnHotKey(n, "27", 1)
		}
	}
	if !strings.Contains(log.String(), "Reshuffle before WriteBy") {
		t.Errorf("the log lacks the remedy:\n%s", &log)
	}
}
