package state_test

import (
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model/state"
)

// state.Scope must be the same type as binding.Scope. If it were a distinct interface type, every state access would
// incur an interface conversion.
var _ func(binding.Scope) = func(state.Scope) {}
