module driver

go 1.27.0

require hourmark v0.0.0

replace hourmark => ../../../docs/clients/background
