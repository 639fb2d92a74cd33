// Package mistakes catalogs the construction error messages. Its tests provoke each error in a small pipeline and
// compare the message with testdata/mistakes. Review that file for readability: each message should state the
// problem, its location and the remedy.
//
// Invariant: the catalog includes every error text that pipeline construction can produce.
package mistakes
