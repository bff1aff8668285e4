module shop

go 1.27.0

require (
	github.com/felixge/httpsnoop v1.1.0
	hourmark v0.0.0
)

replace hourmark => ../clients/background
