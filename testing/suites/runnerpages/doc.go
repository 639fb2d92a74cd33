// Package runnerpages runs the opening commands of the pages in docs/runners, as they are printed. They start real
// servers on the default ports.
package runnerpages
