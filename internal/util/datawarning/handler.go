package datawarning

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// An exampleHandler adds the code to a log line, and keeps the line for the status page.
type exampleHandler struct {
	next  slog.Handler
	entry *entry
	code  string
	total int64
	attrs []slog.Attr
}

// Enabled is always true, because the status page needs the line at any log level.
func (exampleHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h exampleHandler) Handle(ctx context.Context, r slog.Record) error {
	parts := []string{r.Message}
	add := func(a slog.Attr) bool {
		parts = append(parts, fmt.Sprintf("%s: %.300s", a.Key, a.Value.Resolve().String()))
		return true
	}
	for _, a := range h.attrs {
		add(a)
	}
	r.Attrs(add)
	example := fmt.Sprintf("%.1500s", strings.Join(parts, "; "))
	h.entry.example.Store(&example)

	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	r = r.Clone()
	r.AddAttrs(slog.Int64("total", h.total), slog.String("code", h.code))
	return h.next.Handle(ctx, r)
}

func (h exampleHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.next = h.next.WithAttrs(attrs)
	h.attrs = slices.Concat(h.attrs, attrs)
	return h
}

func (h exampleHandler) WithGroup(name string) slog.Handler {
	h.next = h.next.WithGroup(name)
	return h
}
