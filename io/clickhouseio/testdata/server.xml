<!-- A server for tests. Start it in an empty directory with a copy of this file. -->
<yandex>
	<logger><level>warning</level><console>1</console></logger>
	<listen_host>127.0.0.1</listen_host>
	<http_port>26200</http_port>
	<path>./data/</path>
	<mark_cache_size>67108864</mark_cache_size>
	<timezone>Asia/Tokyo</timezone>
	<users_config>server.xml</users_config>
	<profiles><default/></profiles>
	<quotas><default/></quotas>
	<users><default>
		<password>test-password</password>
		<networks><ip>127.0.0.1</ip></networks>
		<profile>default</profile>
		<quota>default</quota>
	</default></users>
</yandex>
