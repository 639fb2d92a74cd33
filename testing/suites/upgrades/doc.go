// Package upgrades tests that results computed from tables stay correct when a pipeline changes. Its tests stop a job on
// the direct runner, and start another version of the pipeline on the same state directory.
package upgrades
