package diagnostics

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file records recent failures and recently dropped elements.

// RecordFailure adds err to the list of recent failures, newest first. It modifies recent.
func RecordFailure(recent []runners.Failure, err error, now time.Time) []runners.Failure {
	x := runners.Failure{At: now, Times: 1, Error: err.Error()}
	if user, ok := errors.AsType[*model.UserError](err); ok {
		x.Transform, x.Line, x.Error, x.Element = user.Transform, user.Site.String(), fmt.Sprint(user.Err), user.Element
		if user.Panic {
			x.Error = "panic: " + x.Error
		}
		if user.Element != "" {
			x.Time = user.Timestamp
		}
	} else if source, ok := errors.AsType[*model.SourceError](err); ok {
		x.Transform, x.Line = source.Transform, source.Site.String()
		x.Error = strings.TrimPrefix(source.Error(), x.Line+": "+x.Transform+": ")
	}
	x.Error, _, _ = strings.Cut(x.Error, "\n")
	recent = slices.DeleteFunc(recent, func(previous runners.Failure) bool {
		same := previous.Transform == x.Transform && maskDigits(previous.Error) == maskDigits(x.Error)
		if same {
			x.Times += previous.Times
		}
		return same
	})
	const limit = 10
	return slices.Insert(recent[:min(len(recent), limit-1)], 0, x)
}

// maskDigits masks digits, so that errors that differ only in a checkpoint, file or port number compare equal.
func maskDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "#")
}

// RecordDroppedElements adds an aggregation's dropped elements to the recent ones, newest first. It modifies recent.
func RecordDroppedElements(recent []runners.DroppedElement, aggregation *model.Node, list []engine.DroppedSample) []runners.DroppedElement {
	const limit = 3
	for _, d := range list {
		recent = slices.Insert(recent[:min(len(recent), limit-1)], 0, runners.DroppedElement{
			Grouping: aggregation.Name, Key: d.Key, Element: d.Element, Time: d.At, Late: max(0, d.Watermark.Sub(d.At)),
		})
	}
	return recent
}
