module github.com/understudy-mq/understudy/interop/rabbitmq/tools/rabbithole

go 1.27.0

require github.com/michaelklishin/rabbit-hole/v2 v2.12.0
