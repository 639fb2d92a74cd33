package direct_test

import (
	"context"
	"slices"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func TestCountsWords(t *testing.T) {
	var p model.Pipeline
	words := transforms.Create(&p, "a", "b", "a", "c", "a")
	got, err := direct.Collect(context.Background(), transforms.Count(words))
	if err != nil {
		t.Fatal(err)
	}
	has := func(word string, n int64) bool { return slices.Contains(got, model.KVOf(word, n)) }
	if len(got) != 3 || !has("a", 3) || !has("b", 1) || !has("c", 1) {
		t.Fatalf("got %v", got)
	}
}
