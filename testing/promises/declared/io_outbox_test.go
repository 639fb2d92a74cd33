package declared

// What 15d1c06 offered in package io/outbox.

import (
	"context"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model/sink"
)

var _ outbox.Deliver[string]
var _ = func(x func(ctx context.Context, key string, v string) error) outbox.Deliver[string] {
	return outbox.Deliver[string](x)
}
var _ func(name string, deliver outbox.Deliver[string]) sink.Sink[string] = outbox.Sink[string]
