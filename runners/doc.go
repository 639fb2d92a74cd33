// Package runners defines what all runners share: the [Runner] interface and its registry, capabilities, the handle of
// a running job, its progress report and its delivery guarantees.
//
// It depends on the model, and every runner depends on it. It contains no runner implementation, so code that reads
// a report works with any runner.
package runners
