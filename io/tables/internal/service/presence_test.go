package service

import (
	"strings"
	"testing"
)

func TestAnAbsentKeyIsReportedOnce(t *testing.T) {
	gap := strings.Repeat("-", maxAbsences-1)
	for messages, want := range map[string]string{
		"+" + gap + "+" + gap:   "",
		"-+-" + gap:             "the first message lacks a column, which is therefore NULL",
		"+-" + gap + "+-" + gap: "messages no longer have a column, which is therefore NULL",
	} {
		var key keyPresence
		got := ""
		for _, m := range messages {
			got += key.observe(m == '+')
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", messages, got, want)
		}
	}
}
