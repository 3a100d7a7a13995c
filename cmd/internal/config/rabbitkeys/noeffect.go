package rabbitkeys

// These are the keys that have no effect, as patterns for table. Each was checked against Understudy's
// features. A * stands only for a name or number that the user chooses, or for the parts of one Erlang
// term. Any other key is reported, because a new key of RabbitMQ may restrict access or place data.

const (
	socketOptions = "{backlog,buffer,delay_send,dontroute,exit_on_close,fd,high_msgq_watermark,high_watermark,keepalive,linger.*," +
		"low_msgq_watermark,low_watermark,nodelay,packet,port,priority,recbuf,reuseaddr,send_timeout,send_timeout_close,sndbuf,tos}"
	httpOptions = "{backlog,compress,idle_timeout,inactivity_timeout,max_keepalive,request_timeout,shutdown_timeout}"
	// clientOptions are the TLS options of a connection that Understudy never makes.
	clientOptions = "{cacertfile,cacerts.*,cert,certfile,ciphers.*,client_renegotiation,depth,dh,dhfile,fail_if_no_peer_cert," +
		"honor_cipher_order,honor_ecc_order,key,key.*,keyfile,log_alert,log_level,password,psk_identity,reuse_session,reuse_sessions," +
		"secure_renegotiate,verify,versions.*}"
	logCategories = "{channel,connection,default,federation,file,mirroring,queue,ra,upgrade,user}"
)

const tlsTuning = "{depth,dh,dhfile,honor_cipher_order,honor_ecc_order,log_alert,log_level,reuse_sessions,client_renegotiation," +
	"secure_renegotiate,bypass_pem_cache,cacertfile}"

const socketTuning = "{,mqtt.,stomp.}tcp_listen_options {tcp,mqtt.tcp,stomp.tcp,default}_listen_options." + socketOptions + " " +
	"{,mqtt.,stomp.}tcp_listen_options.1=binary num_acceptors.{tcp,ssl} socket_writer.gc_threshold initial_frame_max " +
	"{management,prometheus}.{tcp,ssl,listener,listener.server}{,.cowboy_opts}." + httpOptions

const pluginTuning = "{,web_}{mqtt,stomp}.num_acceptors.{tcp,ssl} web_{mqtt,stomp}.{tcp.backlog,ssl.backlog,use_file_handle_cache,cowboy_opts} " +
	"web_{mqtt,stomp}.cowboy_opts.{idle_timeout,max_empty_lines,max_header_name_length,max_header_value_length,max_headers," +
	"max_keepalive,max_request_line_length,timeout} mqtt.{retained_message_store,retained_message_store_dets_sync_interval,mailbox_soft_limit}"

const discoveryDetails = "cluster_formation.{discovery_retry_interval,discovery_retry_limit,internal_lock_retries,lock_retry_limit," +
	"lock_retry_timeout,node_type,randomized_startup_delay_range.*} " +
	"cluster_formation.node_cleanup.{interval,only_log_warning,cleanup_interval,cleanup_only_log_warning} " +
	"cluster_formation.k8s.{,k8s_}{address_type,cert_path,host,namespace_path,port,scheme,token_path} " +
	"cluster_formation.consul.{,consul_}{domain,domain_suffix,include_nodes_with_warnings,lock_prefix,lock_timeout,lock_wait_time," +
	"ssl_options,use_longname} " +
	"cluster_formation.aws.{,aws_}{access_key,access_key_id,autoscaling,ec2_instance_states.*,ec2_region,ec2_tags,ec2_tags.*,hostname_path," +
	"hostname_path.*,hostname_paths.*,instance_tags,instance_tags.*,region,secret_key,use_autoscaling_group,use_private_ip} " +
	"cluster_formation.etcd.{,etcd_}{cluster_name,endpoints,endpoints.*,host,key_prefix,lock_timeout,lock_wait_time,node_ttl,password,port," +
	"prefix,scheme,ssl_options,username} cluster_formation.{k8s.tls,k8s.ssl_options,etcd.ssl_options}." + clientOptions + " " +
	"cluster_formation.consul.ssl_options.{verify,depth,dh,dhfile,fail_if_no_peer_cert,log_alert,reuse_sessions,secure_renegotiate} " +
	"RABBITMQ_NODE_TYPE aws.{,aws_}prefer_imdsv2 plugin.rabbitmq_peer_discovery_{aws,common,consul,etcd,k8s} plugin.rabbitmq_aws"

const storageTuning = "cluster_partition_handling{,.pause_if_all_down.recover,.pause_if_all_down.nodes.*,.[0-9]*} cluster_keepalive_interval " +
	"{,erlang.kernel.}net_ticktime distribution.listener.port_range.max mirroring_{sync_batch_size,sync_max_throughput,flow_control} " +
	"queue_{master,leader}_locator classic_queue{.,_}{default_version,flow_control} " +
	"{metadata_store.khepri.,khepri_}{default_timeout,snapshot_interval} " +
	"{quorum_queue.,quorum_,raft.,erlang.ra.}{commands_soft_limit,compress_mem_tables,compute_checksums,initial_cluster_size," +
	"max_append_entries_rpc_batch_size,segment_compute_checksums,segment_max_entries,segment_max_size_bytes,snapshot_chunk_size," +
	"wal_compute_checksums,wal_hibernate_after,wal_max_batch_size,wal_max_entries,wal_max_size_bytes} " +
	"{quorum_queue.continuous_membership_reconciliation.,quorum_membership_reconciliation_}" +
	"{auto_remove,enabled,interval,target_group_size,trigger_interval} " +
	"{raft.adaptive_failure_detector,erlang.aten}.{detection_threshold,heartbeat_interval,poll_interval,scaling_factor} " +
	"stream{.,_}read_ahead{,_limit} stream.replication.{address_family,port_range.min,port_range.max} " +
	"erlang.osiris.{port_range,replica_ip_address_family} mnesia_table_loading_{retry_limit,retry_timeout,timeout} " +
	"{message,msg}_store_{shutdown_timeout,credit_disc_bound.*,file_size_limit,index_module,io_batch_size} " +
	"queue_index_{embed_msgs_below,max_journal_entries} vhost_restart_strategy " +
	"management.restrictions.quorum_queue_replica_operations.disabled " +
	"sole_connection.{default_timeout,leader_wait_retry_timeout,tick_interval}"

const logLayout = "log." + logCategories + ".{level,rotation.compress,rotation.count,rotation.date,rotation.size,compress_on_rotate," +
	"max_no_bytes,max_no_files,rotate_on_date} log_levels." + logCategories + " " +
	"log.{console,error_logger_format_depth,summarize_process_state} " +
	"log.console.{enabled,stdio,use_colors,color_esc_seqs.*} log.{exchange,syslog}.formatter log.journald.{fields,fields.*,level} " +
	"log.{console,exchange,file,syslog}.formatter.{json.field_map,json.verbosity_map,level_format,plaintext.format,single_line,time_format," +
	"rabbit_logger_text_fmt.*} log.syslog.{facility,host,identity,ip,level,multiline_mode,port,protocol,transport} " +
	"log.syslog.ssl_options." + clientOptions + " erlang.syslog.{app_name,dest_host,dest_port,facility,multiline_mode,protocol} " +
	"log.file.{compress,count,date,size} erlang.lager.{crash_log,error_logger_hwm,handlers}"

const advancedTuning = "backing_queue_module channel_{operation_timeout,tick_interval} " +
	"dead_letter_worker_{consumer_prefetch,publisher_confirm_timeout} disk_monitor_failure_{retries,retry_interval} fhc_{read,write}_buffering " +
	"{,lazy_}queue_explicit_gc_run_operation_threshold writer_gc_threshold stream_{messages_soft_limit,coordinator_max_concurrent_actions} " +
	"halt_on_upgrade_failure tracking_execution_timeout vhost_process_reconciliation_{enabled,run_interval} " +
	"autoheal_state_transition_timeout track_auth_attempt_source ssl_apps license_line release_series_eol_date " +
	"config_entry_decoder.{cipher,hash,iterations,passphrase,passphrase.file} management.{process_stats_gc_timeout,stats_event_max_backlog} " +
	"{sasl_,}error_logger"

const runtimeTuning = "erlang.{A,B,C,K,P,Q,S,SP,SDcpu,SDio,W,a,c,e,t,pc,hms,hmbs,hmqd,sbt,sbwt,sbwtdcpu,sbwtdio,scl,sct,stbt,sub,swt,spp," +
	"zdbbl,JMsingle,JPperf,MBas,MHas,MBlmbcs,MHlmbcs,MMmcs,smp,noinput,pa,pz,ssl_dist_opt,ssl_dist_optfile} " +
	"erlang.kernel.{error_logger_format_depth,inet_default_connect_options,inet_dist_listen_max,inetrc,logger_level,net_setuptime," +
	"prevent_overlapping_partitions} distribution.listener.options." + socketOptions + " " +
	"erlang.{mnesia.dump_log_write_threshold,ssl.bypass_pem_cache,vm_args.+K} erlang.ssl_dist.{server,client}." + tlsTuning + " " +
	"erlang.ssl_dist.{server,client}.{fail_if_no_peer_cert,versions.*,server_name_indication,customize_hostname_check.*} " +
	"hipe_compile background_gc_{enabled,target_interval} delegate_count default_worker_pool_size credit_flow_default_credit.* " +
	"sysmon_handler.thresholds.busy_{ports,processes} sysmon_handler.triggers.{distribution_port,port} " +
	"sysmon_handler.triggers.process.{garbage_collection,heap_size,long_scheduled_execution} " +
	"erlang.sysmon_handler.{busy_dist_port,busy_port,gc_ms_limit,heap_word_limit,port_limit,process_limit,schedule_ms_limit} " +
	"memory_monitor_interval vm_memory_{calculation_strategy,high_watermark_paging_ratio} " +
	"federation.{exchanges,queues}.connection_close_timeout federation.{exchanges,queues}.shutdown{.,_}{link_batch_size,throttle_delay,timeout} " +
	"shovel.{delete_after_duration_floor,local.max_credit,max_local_shovel_credit} shovel.operating_mode=standard"

const runtimeVariables = "RABBITMQ_{ALLOW_INPUT,BASE,CTL_DIST_PORT_MAX,CTL_DIST_PORT_MIN,CTL_ERL_ARGS,DATA_DIR,DBG,DISTRIBUTION_BUFFER_SIZE," +
	"FEATURE_FLAGS,FEATURE_FLAGS_FILE,FORCE_BOOT,HIPE_COMPILE,HOME,IO_THREAD_POOL_SIZE,KEEP_PID_FILE_ON_EXIT,LOG,MAX_NUMBER_OF_ATOMS," +
	"MAX_NUMBER_OF_PROCESSES,PGP_KEY_ID,PID_FILE,PLUGINS_DIR,PLUGINS_EXPAND_DIR,SASL_LOGS,SCHEDULER_BIND_TYPE,ULIMIT_NOFILES,VERSION," +
	"CLUSTER_PARTITION_HANDLING,CLUSTER_REBALANCE,CLUSTER_REBALANCE_ATTEMPTS,DEFINITIONS_FILE,LDAP_ENABLE}"

// addressVariables are set by Kubernetes for each service, or by users for their applications.
const addressVariables = "RABBITMQ_{,*_}{SERVICE_HOST,SERVICE_PORT,SERVICE_PORT_*,PORT_*_TCP,PORT_*_TCP_*} RABBITMQ_*_PORT=tcp://* " +
	"RABBITMQ_{HOST,HOSTNAME,PORT,MANAGEMENT_PORT,URI,URL,VHOST}"

// toleratedKeys are the families in which released versions have accepted any key. An unknown one
// must not keep a node from starting.
const toleratedKeys = "{erlang,cluster_formation,aws,distribution,raft,quorum_queue,classic_queue,metadata_store,log,log_levels," +
	"management_agent,sysmon_handler,federation,shovel,num_acceptors,socket_writer,config_entry_decoder,definitions.tls," +
	"definitions.hashing}.* {RABBITMQ,mirroring,mnesia,message_store,msg_store,queue_index,quorum,khepri,background_gc,credit_flow," +
	"dead_letter_worker,disk_monitor,fhc,lazy_queue,vhost_process_reconciliation}_* *gc_*threshold default_listen_options* " +
	"{cluster_partition_handling,credentials_obfuscation,tcp_listen_options,mqtt.retained_message_store,management.restrictions.quorum_}* " +
	"{,web_}{mqtt,stomp}.{num_acceptors.*,tcp_listen_options*,*.backlog,cowboy_opts*} " +
	"{management,prometheus}.*.{backlog,compress,*_timeout,max_keepalive} " + tlsSections + ".{honor_*,log_*,*renegotiat*} " +
	"management.restrictions.*=false {queue_types,exchange_types}.*=true {*_max,*_max_per_*,cluster_*_limit,*max_connections}=infinity"
