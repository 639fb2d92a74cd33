// Package wholejobs tests streamtest.RunJob with the connectors and with SQL. It has only tests.
package wholejobs
