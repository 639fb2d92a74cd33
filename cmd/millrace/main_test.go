package main

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/command"
)

// A URL without a bucket is rejected after the driver lookup, but before the driver opens any connection.
func TestTheStoresOfThreeCloudsHaveDrivers(t *testing.T) {
	for url, want := range map[string]string{
		"s3://":     "the URL has no bucket name",
		"gs://":     "the URL has no bucket name",
		"azblob://": "the URL has no bucket name",
		"other://":  "no driver for this URL scheme",
	} {
		var out strings.Builder
		if code := command.Run([]string{"checkpoints", "-state-dir", url}, &out, &out); code != 1 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d, %s", url, code, &out)
		}
	}
}

// The worker fails before it connects, because it has no options.
func TestTheArgumentsOfAPortableRunnerStartASQLWorker(t *testing.T) {
	t.Setenv("PIPELINE_OPTIONS_FILE", "")
	var out strings.Builder
	run([]string{"--id=1-1", "--worker=true", "--control_endpoint=unused"}, &out, &out)
	if !strings.Contains(out.String(), "reading the pipeline options") {
		t.Error(&out)
	}
}
