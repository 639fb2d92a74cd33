// Package sqlanswers tests the answers of package streamsql against PostgreSQL and against the test suites of other systems. It
// has only tests.
//
// Without a server, the tests compare with the answers of PostgreSQL that are stored in testdata. With
// MILLRACE_POSTGRES set, they ask the server, and -rewrite stores its answers. See .ci/soak for the long runs.
package sqlanswers
