<?php
// Managed by cluster-up(1), for the role monitor.
$DB['TYPE'] = 'POSTGRESQL';
$DB['SERVER'] = '/run/postgresql';
$DB['DATABASE'] = 'zabbix';
$DB['USER'] = 'www-data';
$DB['DOUBLE_IEEE754'] = true;
