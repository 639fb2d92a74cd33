//go:build race

package direct_test

// raceDetector reports that the race detector is enabled, which makes code about ten times slower and distorts memory
// use.
const raceDetector = true
