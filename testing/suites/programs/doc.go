// Package programs tests a program's command line on the Kafka runner, under a portable runner, and with registered runners.
package programs
