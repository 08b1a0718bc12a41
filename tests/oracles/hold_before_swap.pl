# A plug-in of pt-online-schema-change. Before the swap, it adds a row to control.held and waits until that is deleted.
package pt_online_schema_change_plugin;
use strict;
use warnings;

sub new {
    my ($class, %args) = @_;
    return bless { connection => $args{cxn} }, $class;
}

sub before_swap_tables {
    my $database = shift->{connection}->dbh;
    $database->do("INSERT INTO control.held VALUES ($$)");
    sleep 1 while $database->selectrow_array("SELECT count(*) FROM control.held WHERE pid = $$");
}

1;
