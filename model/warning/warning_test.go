package warning_test

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/model/warning"
)

var gone = warning.Define("test-gone", warning.Lost, "Rows are gone.", "Send them again.")

func newJob(t *testing.T, level slog.Level) (context.Context, *datawarning.Registry, *strings.Builder) {
	registry := new(datawarning.Registry)
	log := new(strings.Builder)
	ctx := ctxlog.WithLogger(t.Context(), slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: level})))
	return datawarning.WithRegistry(ctx, registry), registry, log
}

func TestEveryReportIsCountedAndFewAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, registry, log := newJob(t, slog.LevelInfo)
		report := func(keys, wantLines int) {
			t.Helper()
			log.Reset()
			for i := range 1000 {
				gone.Report(ctx, "table", strconv.Itoa(i%keys)).Warn("a row is gone")
			}
			if got := strings.Count(log.String(), "code=test-gone\n"); got != wantLines {
				t.Errorf("%d keys log %d lines, want %d", keys, got, wantLines)
			}
		}
		report(2, 2)
		report(2, 0)
		report(1000, 98)
		time.Sleep(time.Hour)
		report(2, 2)
		if got := registry.List()[0].Count; got != 4000 {
			t.Errorf("the count is %d, want 4000", got)
		}
	})
}

func TestARepeatedReportDoesNotAllocate(t *testing.T) {
	ctx, _, _ := newJob(t, slog.LevelInfo)
	column := strconv.Itoa(1000)
	allocations := testing.AllocsPerRun(100, func() {
		if log := gone.Report(ctx, "table", column); log.Enabled(ctx, slog.LevelWarn) {
			log.Warn("a row is gone", "column", column)
		}
	})
	if allocations > 0 {
		t.Errorf("a report takes %v allocations", allocations)
	}
}

func TestTheExampleIsKeptAtAnyLogLevel(t *testing.T) {
	ctx, registry, log := newJob(t, slog.LevelError)
	gone.Report(ctx).With("table", "t").Warn("a row is gone", "id", 7)
	if got := registry.List()[0].Example; got != "a row is gone; table: t; id: 7" || log.Len() > 0 {
		t.Errorf("the example is %q, and the log has %q", got, log)
	}
}

func TestOnlyLossesAreStored(t *testing.T) {
	ctx, registry, _ := newJob(t, slog.LevelInfo)
	gone.Report(ctx)
	negativeAmount.Report(ctx)

	var restored datawarning.Registry
	restored.RestoreLosses(registry.Losses())
	if got := restored.List(); len(got) != 1 || got[0].Code != gone.String() || got[0].Count != 0 {
		t.Errorf("restored %+v", got)
	}
}

func TestAMutedContextRecordsNothing(t *testing.T) {
	ctx, registry, log := newJob(t, slog.LevelInfo)
	gone.Report(datawarning.Mute(ctx)).Warn("a row is gone")
	gone.Renew(datawarning.Mute(ctx))
	if got := registry.List(); got != nil || log.Len() > 0 {
		t.Errorf("recorded %+v, and logged %q", got, log)
	}
}

func TestInvalidDefinitionsPanic(t *testing.T) {
	for name, effect := range map[string]warning.Effect{"": warning.Lost, "a_b": warning.Lost, "a": "other", "test-gone": warning.Changed} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%q with the effect %q is accepted", name, effect)
				}
			}()
			warning.Define(name, effect, "", "")
		}()
	}
}
